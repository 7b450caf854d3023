// SPDX-License-Identifier: Apache-2.0
import java.io.IOException;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.doris.flink.cfg.DorisExecutionOptions;
import org.apache.doris.flink.cfg.DorisOptions;
import org.apache.doris.flink.cfg.DorisReadOptions;
import org.apache.doris.flink.sink.DorisSink;
import org.apache.doris.flink.sink.writer.serializer.SimpleStringSerializer;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Writes the rows 0 to ROWS - 1 through the Doris connector in a Flink mini cluster, and injects
 * one fault at each step of the two-phase commit.
 *
 * <p>Arguments: COORDINATORS DB.TABLE ROWS TWO_PHASE_COMMIT. Before each fault the job prints
 * "FAULT name" and waits for a byte on standard input, so the test can inspect or kill nodes.
 */
public class ExactlyOnceJob {
    private static final int PARALLELISM = 2;
    private static final int MIN_CHECKPOINTS = 20;

    public static void main(String[] args) throws Exception {
        long rows = Long.parseLong(args[2]);
        var env = StreamExecutionEnvironment.createLocalEnvironment(PARALLELISM,
                Configuration.fromMap(Map.of(
                        "execution.checkpointing.interval", "500 ms",
                        "restart-strategy.type", "fixed-delay",
                        "restart-strategy.fixed-delay.attempts", "20",
                        "rest.bind-address", "127.0.0.1",
                        "jobmanager.bind-host", "127.0.0.1")));
        // Limiting rows per checkpoint reaches every fault, however fast the machine is.
        var source = new DataGeneratorSource<Long>(id -> id, rows,
                RateLimiterStrategy.perCheckpoint((int) (rows / MIN_CHECKPOINTS)), Types.LONG);
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "ids")
                .map(new FaultInjector(rows / PARALLELISM))
                .sinkTo(sink(args[0], args[1], Boolean.parseBoolean(args[3])));
        env.execute();
        System.exit(0);
    }

    private static DorisSink<String> sink(String coordinators, String table, boolean twoPhase) {
        var headers = new Properties();
        headers.setProperty("format", "json");
        headers.setProperty("read_json_by_line", "true");
        var execution = DorisExecutionOptions.builder()
                .setLabelPrefix("flink")
                .setStreamLoadProp(headers);
        if (!twoPhase) {
            execution.disable2PC();
        }
        return DorisSink.<String>builder()
                .setDorisOptions(DorisOptions.builder()
                        .setFenodes(coordinators)
                        .setTableIdentifier(table)
                        .setUsername("root")
                        .setPassword("")
                        .build())
                .setDorisReadOptions(DorisReadOptions.builder().build())
                .setDorisExecutionOptions(execution.build())
                .setSerializer(new SimpleStringSerializer())
                .build();
    }

    /** Formats rows. It is chained to the sink, so its exceptions fail the sink's task. */
    static class FaultInjector
            implements MapFunction<Long, String>, CheckpointedFunction, CheckpointListener {
        // Static, so that it survives task restarts.
        private static final Set<String> INJECTED = ConcurrentHashMap.newKeySet();
        private final long rowsPerTask;
        private long percentDone;

        FaultInjector(long rowsPerTask) {
            this.rowsPerTask = rowsPerTask;
        }

        @Override
        public String map(Long id) throws IOException {
            percentDone = id % rowsPerTask * 100 / rowsPerTask;
            failAt(13, "fail-during-upload");
            pauseAt(78, "kill-leader-during-upload");
            return "{\"id\":" + id + ",\"name\":\"row " + id + "\"}";
        }

        /** Runs after the sink has precommitted and before the checkpoint completes. */
        @Override
        public void snapshotState(FunctionSnapshotContext context) throws IOException {
            failAt(28, "fail-after-precommit");
            pauseAt(58, "kill-leader-after-precommit");
        }

        /** The restored task sends this checkpoint's commit again. */
        @Override
        public void notifyCheckpointComplete(long checkpoint) throws IOException {
            failAt(43, "fail-after-checkpoint");
        }

        @Override
        public void initializeState(FunctionInitializationContext context) {}

        private void failAt(int percent, String fault) throws IOException {
            if (pauseAt(percent, fault)) {
                throw new IOException("injected fault: " + fault);
            }
        }

        private boolean pauseAt(int percent, String fault) throws IOException {
            if (percentDone < percent || !INJECTED.add(fault)) {
                return false;
            }
            System.out.println("FAULT " + fault);
            System.in.read();
            return true;
        }
    }
}
