// SPDX-License-Identifier: Apache-2.0
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.connector.source.Boundedness;
import org.apache.flink.api.connector.source.ReaderOutput;
import org.apache.flink.api.connector.source.SourceReader;
import org.apache.flink.api.connector.source.SourceReaderContext;
import org.apache.flink.api.connector.source.lib.NumberSequenceSource;
import org.apache.flink.core.io.InputStatus;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * A replayable source of the lines that a test appends. It runs on the sink's thread, unless the
 * job shuffles. The controls are static in order to survive restarts.
 *
 * <p>The base class only supplies the serialization of a position, as a split.
 */
public class ScriptedSource extends NumberSequenceSource {
    private static final List<String> LINES = new CopyOnWriteArrayList<>();
    private static final List<Reader> READERS = new CopyOnWriteArrayList<>();
    private static final AtomicBoolean FAIL = new AtomicBoolean();
    private static volatile boolean pause;

    static DataStream<String> lines(StreamExecutionEnvironment env) {
        LINES.clear();
        READERS.clear();
        FAIL.set(false);
        pause = false;
        return env.fromSource(new ScriptedSource(), WatermarkStrategy.noWatermarks(), "lines")
                .map(position -> LINES.get(position.intValue()));
    }

    public static void append(String lines) {
        LINES.addAll(lines.lines().toList());
    }

    /** The number of running tasks that have passed all their lines to the sink. */
    public static long idleTasks() {
        return READERS.stream().filter(reader -> reader.position >= LINES.size()).count();
    }

    /** Pauses tasks after their sink has precommitted and before they acknowledge a checkpoint. */
    public static void pauseCheckpoints(boolean value) {
        pause = value;
    }

    public static long pausedTasks() {
        return READERS.stream().filter(reader -> reader.paused).count();
    }

    public static void failOneTask() {
        FAIL.set(true);
    }

    private ScriptedSource() {
        super(0, Integer.MAX_VALUE);
    }

    @Override
    public Boundedness getBoundedness() {
        return Boundedness.CONTINUOUS_UNBOUNDED;
    }

    @Override
    public SourceReader<Long, NumberSequenceSplit> createReader(SourceReaderContext context) {
        return new Reader(context);
    }

    private static class Reader implements SourceReader<Long, NumberSequenceSplit> {
        final int tasks;
        volatile long position;
        volatile boolean paused;

        Reader(SourceReaderContext context) {
            tasks = context.currentParallelism();
            position = context.getIndexOfSubtask();
        }

        @Override
        public void start() {
            READERS.add(this);
        }

        @Override
        public InputStatus pollNext(ReaderOutput<Long> output) {
            failIfRequested();
            for (; position < LINES.size(); position += tasks) {
                output.collect(position);
            }
            return InputStatus.NOTHING_AVAILABLE;
        }

        @Override
        public CompletableFuture<Void> isAvailable() {
            return new CompletableFuture<Void>().completeOnTimeout(null, 10, TimeUnit.MILLISECONDS);
        }

        @Override
        public List<NumberSequenceSplit> snapshotState(long checkpoint) {
            try {
                while (pause) {
                    paused = true;
                    failIfRequested();
                    Thread.sleep(10);
                }
            } catch (InterruptedException cancelled) {
                throw new IllegalStateException(cancelled);
            } finally {
                paused = false;
            }
            return List.of(new NumberSequenceSplit("lines", position, position));
        }

        @Override
        public void addSplits(List<NumberSequenceSplit> restored) {
            position = restored.get(0).from();
        }

        @Override
        public void notifyNoMoreSplits() {}

        @Override
        public void close() {
            READERS.remove(this);
        }

        private void failIfRequested() {
            if (FAIL.getAndSet(false)) {
                throw new IllegalStateException("injected failure");
            }
        }
    }
}
