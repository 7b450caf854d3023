// SPDX-License-Identifier: Apache-2.0
import com.google.gson.Gson;
import java.io.InputStreamReader;
import java.math.BigDecimal;
import java.sql.*;
import java.time.LocalDateTime;
import java.util.*;

/** The JDBC driver that the URL in the first argument selects; see test_languages.py. */
public class Main {
    public static void main(String[] args) throws Exception {
        String[][] rows = new Gson().fromJson(new InputStreamReader(System.in), String[][].class);
        String user = System.getenv("DB_USER"), password = System.getenv("DB_PASSWORD");
        try (Connection db = DriverManager.getConnection(args[0], user, password)) {
            browse(db.getMetaData());
            generateKeys(db);
            try (Connection other = afterFailedLogins(args[0], user, password)) {
                checkReads(other, db);
            }
            db.setAutoCommit(false);
            PreparedStatement insert = db.prepareStatement("INSERT INTO t VALUES (?,?,?,?,?,?,?)");
            for (String[] row : rows) {
                for (int i = 0; i < row.length; i++) {
                    insert.setObject(i + 1, row[i] == null ? null : parse(i, row[i]));
                }
                insert.addBatch();
            }
            insert.executeBatch();
            db.commit();

            expect(db.createStatement().executeUpdate("DELETE FROM t WHERE id > 2"), rows.length - 2);
            db.rollback();

            PreparedStatement query = db.prepareStatement("SELECT * FROM t WHERE id >= ? ORDER BY id");
            query.setInt(1, 1);
            List<String[]> found = new ArrayList<>();
            for (ResultSet result = query.executeQuery(); result.next(); ) {
                String[] row = new String[rows[0].length];
                for (int i = 0; i < row.length; i++) {
                    row[i] = result.getObject(i + 1) == null ? null : format(i, result);
                }
                found.add(row);
            }
            System.out.println(new Gson().toJson(found));
        }
    }

    /** What a database browser or an ORM asks for. */
    static void browse(DatabaseMetaData catalog) throws SQLException {
        expect(column(catalog.getCatalogs(), "TABLE_CAT").contains("shop"), true);
        expect(column(catalog.getTables("shop", null, "%", null), "TABLE_NAME"), List.of("t"));
        expect(
                column(catalog.getColumns("shop", null, "t", "%"), "COLUMN_NAME"),
                List.of("id", "name", "data", "big", "amount", "ratio", "seen"));
        expect(column(catalog.getPrimaryKeys("shop", null, "t"), "COLUMN_NAME"), List.of("id"));
        expect(column(catalog.getIndexInfo("shop", null, "t", true, true), "COLUMN_NAME"), List.of("id"));
        expect(column(catalog.getImportedKeys("shop", null, "t"), "FK_NAME"), List.of());
        expect(column(catalog.getExportedKeys("shop", null, "t"), "FK_NAME"), List.of());
        expect(column(catalog.getProcedures("shop", null, "%"), "PROCEDURE_NAME"), List.of());
        expect(column(catalog.getFunctions("shop", null, "%"), "FUNCTION_NAME"), List.of());
        expect(catalog.getSQLKeywords().isEmpty(), false);
    }

    static void generateKeys(Connection db) throws SQLException {
        Statement statement = db.createStatement();
        statement.execute("CREATE TABLE notes (id BIGINT AUTO_INCREMENT PRIMARY KEY, n INT)");
        String text = "INSERT INTO notes (n) VALUES (?)";
        PreparedStatement insert = db.prepareStatement(text, Statement.RETURN_GENERATED_KEYS);
        for (int n = 0; n < 3; n++) {
            insert.setInt(1, n);
            insert.addBatch();
        }
        insert.executeBatch();
        List<String> keys = new ArrayList<>();
        for (ResultSet result = insert.getGeneratedKeys(); result.next(); ) {
            keys.add(result.getString(1));
        }
        expect(keys, column(statement.executeQuery("SELECT id FROM notes ORDER BY n"), "id"));
    }

    /** After five failures, the server sends a second challenge. */
    static Connection afterFailedLogins(String url, String user, String password) throws SQLException {
        for (int i = 0; i < 14; i++) {
            expect(errorOf(() -> DriverManager.getConnection(url, user, "outdated")), 1045);
        }
        return DriverManager.getConnection(url, user, password);
    }

    /** A parameter selects the partition whose change is a conflict. */
    static void checkReads(Connection db, Connection other) throws SQLException {
        other.createStatement().execute("CREATE TABLE p (k INT NOT NULL) AUTO PARTITION BY LIST(k) ()");
        db.setAutoCommit(false);
        db.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
        PreparedStatement read = db.prepareStatement("SELECT * FROM p WHERE k = ?");
        for (int k = 1; k <= 3; k++) {
            read.setInt(1, k);
            read.executeQuery();
            other.createStatement().execute("INSERT INTO p VALUES (2)");
            db.prepareStatement("INSERT INTO notes (n) VALUES (0)").execute();
            expect(errorOf(db::commit), k == 2 ? 1213 : 0);
        }
    }

    interface Call {
        void run() throws SQLException;
    }

    static int errorOf(Call call) {
        try {
            call.run();
            return 0;
        } catch (SQLException error) {
            return error.getErrorCode();
        }
    }

    static Object parse(int column, String text) {
        return switch (column) {
            case 0, 3 -> Long.valueOf(text);
            case 2 -> HexFormat.of().parseHex(text);
            case 4 -> new BigDecimal(text);
            case 5 -> Double.valueOf(text);
            case 6 -> LocalDateTime.parse(text.replace(' ', 'T'));
            default -> text;
        };
    }

    static String format(int column, ResultSet result) throws SQLException {
        return switch (column) {
            case 2 -> HexFormat.of().formatHex(result.getBytes(column + 1));
            case 6 -> result.getObject(column + 1, LocalDateTime.class).toString();
            default -> result.getObject(column + 1).toString();
        };
    }

    static List<String> column(ResultSet result, String name) throws SQLException {
        List<String> values = new ArrayList<>();
        while (result.next()) {
            values.add(result.getString(name));
        }
        return values;
    }

    static void expect(Object found, Object expected) {
        if (!found.equals(expected)) {
            throw new AssertionError("found " + found + ", expected " + expected);
        }
    }
}
