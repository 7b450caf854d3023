// SPDX-License-Identifier: Apache-2.0
import java.math.BigDecimal;
import java.sql.DriverManager;
import java.sql.SQLException;

/** Inserts an order and reads it back. The argument is the MySQL address of a coordinator. */
public class Example {
    public static void main(String[] args) throws SQLException {
        try (var db = DriverManager.getConnection("jdbc:mysql://" + args[0] + "/shop", "root", "");
                var insert = db.prepareStatement("INSERT INTO orders VALUES (?, ?, ?)");
                var select = db.prepareStatement("SELECT id, price FROM orders WHERE city = ?")) {
            insert.setLong(1, 5000);
            insert.setString(2, "Xi'an");
            insert.setBigDecimal(3, new BigDecimal("4.10"));
            System.out.println("inserted " + insert.executeUpdate() + " row");

            select.setString(1, "Xi'an");
            var rows = select.executeQuery();
            while (rows.next()) {
                System.out.println(rows.getLong("id") + " costs " + rows.getBigDecimal("price"));
            }
        }
    }
}
