// SPDX-License-Identifier: Apache-2.0
import java.util.Map;
import org.apache.doris.flink.cfg.DorisExecutionOptions;
import org.apache.doris.flink.cfg.DorisOptions;
import org.apache.doris.flink.sink.DorisSink;
import org.apache.doris.flink.sink.writer.serializer.SimpleStringSerializer;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

/**
 * Streams 1,000 rows into shop.orders exactly once, then queries the table with Flink SQL.
 *
 * <p>Arguments: the HTTP and MySQL addresses of a coordinator. See docs/guide/engines.md.
 */
public class Example {
    static final Map<String, String> LOCAL = Map.of(
            "parallelism.default", "2",
            "rest.bind-address", "127.0.0.1",
            "jobmanager.bind-host", "127.0.0.1",
            "taskmanager.bind-host", "127.0.0.1");

    public static void main(String[] args) throws Exception {
        var env = StreamExecutionEnvironment.getExecutionEnvironment(Configuration.fromMap(LOCAL));
        env.enableCheckpointing(5000); // each checkpoint commits the rows before it
        env.fromSequence(1, 1000)
                .map(id -> "{\"id\": %d, \"city\": \"Oslo\", \"price\": 2.50}".formatted(id))
                .sinkTo(sink(args[0], "shop.orders"));
        env.execute();

        var tables = TableEnvironment.create(EnvironmentSettings.newInstance()
                .withConfiguration(Configuration.fromMap(LOCAL)).inBatchMode().build());
        tables.executeSql("""
                CREATE CATALOG tidegate WITH (
                    'type' = 'doris', 'fenodes' = '%s', 'jdbc-url' = 'jdbc:mysql://%s',
                    'default-database' = 'shop', 'username' = 'root', 'password' = '')
                """.formatted(args[0], args[1]));
        tables.executeSql("SELECT city, sum(price) FROM tidegate.shop.orders GROUP BY city")
                .collect().forEachRemaining(System.out::println);
        System.exit(0);
    }

    /** Writes JSON objects with two-phase commit. Separate several coordinators with commas. */
    static DorisSink<String> sink(String coordinators, String table) {
        return DorisSink.<String>builder()
                .setDorisOptions(DorisOptions.builder()
                        .setFenodes(coordinators)
                        .setTableIdentifier(table)
                        .setUsername("root")
                        .setPassword("")
                        .build())
                .setDorisExecutionOptions(DorisExecutionOptions.builderDefaults()
                        .setLabelPrefix("example") // a job that starts afresh needs a new prefix
                        .setBufferSize(16 * 1024)
                        .build())
                .setSerializer(new SimpleStringSerializer())
                .build();
    }
}
