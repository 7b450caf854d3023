// SPDX-License-Identifier: Apache-2.0
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import org.apache.doris.flink.cfg.DorisExecutionOptions;
import org.apache.doris.flink.cfg.DorisOptions;
import org.apache.doris.flink.sink.DorisSink;
import org.apache.doris.flink.sink.schema.SchemaChangeMode;
import org.apache.doris.flink.sink.writer.serializer.JsonDebeziumSchemaSerializer;
import org.apache.doris.flink.tools.cdc.DorisTableConfig;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.util.CollectionUtil;

/**
 * A job from ScriptedSource to a Doris sink, in its own mini cluster. test_flink.py calls these
 * methods through Py4J, and triggers every checkpoint itself.
 */
public class ScriptedJob {
    private final Configuration config = Configuration.fromMap(Example.LOCAL);
    private final StreamExecutionEnvironment env;
    private StreamTableEnvironment tables;
    private JobGraph graph;
    private MiniCluster cluster;

    public ScriptedJob(int parallelism) {
        config.setString("parallelism.default", String.valueOf(parallelism));
        config.setString("rest.bind-port", "0");
        config.setString("jobmanager.execution.failover-strategy", "full");
        env = StreamExecutionEnvironment.getExecutionEnvironment(config);
    }

    /** Runs a statement to its end, and returns one line for each row. */
    public String sql(String statement) {
        if (tables == null) {
            tables = StreamTableEnvironment.create(env);
        }
        return CollectionUtil.iteratorToList(tables.executeSql(statement).collect()).stream()
                .map(Object::toString).collect(Collectors.joining("\n"));
    }

    public void addDataStreamSink(String coordinators, String table) {
        ScriptedSource.lines(env).sinkTo(Example.sink(coordinators, table));
    }

    /** The statement reads the source as the view lines(f0), into a table declared with sql(). */
    public void addSqlSink(String insert) {
        tables.createTemporaryView("lines", ScriptedSource.lines(env));
        tables.createStatementSet().addInsertSql(insert).attachAsDataStream();
    }

    /** The sink of the connector's database synchronization. The lines are Debezium events. */
    public void addDebeziumSink(String coordinators, String database, boolean batchMode) {
        var options = DorisOptions.builder().setFenodes(coordinators).setTableIdentifier("")
                .setUsername("root").setPassword("");
        var execution = DorisExecutionOptions.builderDefaults().setLabelPrefix("cdc")
                .setBatchMode(batchMode).build();
        var serializer = JsonDebeziumSchemaSerializer.builder()
                .setDorisOptions(options.build())
                .setExecutionOptions(execution)
                .setNewSchemaChange(true)
                .setSchemaChangeMode(SchemaChangeMode.SQL_PARSER.getName())
                .setTableMapping(new HashMap<>())
                .setDorisTableConf(new DorisTableConfig(new HashMap<>()))
                .setTargetDatabase(database)
                .build();
        ScriptedSource.lines(env).sinkTo(DorisSink.<String>builder()
                .setDorisOptions(options.build())
                .setDorisExecutionOptions(execution)
                .setSerializer(serializer)
                .build());
    }

    public void start() throws Exception {
        env.configure(Configuration.fromMap(Map.of(
                "execution.checkpointing.interval", "10000 d",
                "execution.checkpointing.min-pause", "300 d",
                "restart-strategy.type", "fixed-delay",
                "restart-strategy.fixed-delay.attempts", "1000")));
        graph = env.getStreamGraph().getJobGraph();
        submit();
    }

    /** Replaces the mini cluster, so that only the savepoint carries state over. */
    public void restore(String savepoint) throws Exception {
        close();
        graph.setSavepointRestoreSettings(SavepointRestoreSettings.forPath(savepoint));
        submit();
    }

    /** The result says whether the checkpoint completed. */
    public CompletableFuture<Boolean> checkpoint() {
        return cluster.triggerCheckpoint(graph.getJobID()).handle((path, error) -> error == null);
    }

    public String savepoint(String directory) throws Exception {
        return cluster.triggerSavepoint(
                graph.getJobID(), directory, false, SavepointFormatType.CANONICAL).get();
    }

    public int restarts() throws Exception {
        var vertex = cluster.getExecutionGraph(graph.getJobID()).get()
                .getAllExecutionVertices().iterator().next();
        return vertex.getCurrentExecutionAttempt().getAttemptNumber();
    }

    public void close() throws Exception {
        if (cluster != null) {
            cluster.close();
        }
    }

    private void submit() throws Exception {
        cluster = new MiniCluster(new MiniClusterConfiguration.Builder()
                .setConfiguration(config)
                .setNumSlotsPerTaskManager(env.getParallelism())
                .build());
        cluster.start();
        cluster.submitJob(graph).get();
    }
}
