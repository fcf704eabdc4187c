import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.util.Arrays;
import java.util.stream.IntStream;
import org.postgresql.util.PSQLException;

/** Prints the steps of metering.py: java JdbcMetering URL BILL DECLARATION... */
public class JdbcMetering {
    public static void main(String[] arguments) throws SQLException {
        try (var connection = DriverManager.getConnection(arguments[0])) {
            for (var declaration : Arrays.copyOfRange(arguments, 2, arguments.length)) {
                connection.createStatement().execute(declaration);
            }
            connection.createStatement().executeUpdate("INSERT INTO quotas VALUES ('acme', 'search', 100)");
            record(connection, "", 70, "e1");
            record(connection, "ON CONFLICT DO NOTHING", 70, "e1");
            record(connection, "", 70, "e1");
            record(connection, "", 40, "e2");
            for (var prefix : new String[] {"a", "b"}) {
                record(connection, "", 2, IntStream.range(0, 10).mapToObj(n -> prefix + n).toArray(String[]::new));
            }
            var bill = connection.createStatement().executeQuery(arguments[1]);
            bill.next();
            System.out.println(bill.getLong(1) + " " + bill.getLong(2) + " " + bill.getString(3) + " " + bill.getLong(4));
        }
    }

    /** Without BEGIN, a batch is atomic because the driver sends one Sync after it. */
    static void record(Connection connection, String ending, long units, String... ids) {
        try (var insert = connection.prepareStatement("INSERT INTO calls VALUES (?, ?, ?, ?, ?, ?, ?::jsonb) " + ending)) {
            for (var id : ids) {
                insert.setString(1, "acme");
                insert.setString(2, "2026-03");
                insert.setString(3, id);
                insert.setString(4, "search");
                insert.setLong(5, units);
                insert.setTimestamp(6, Timestamp.valueOf("2026-03-09 12:00:00"));
                insert.setString(7, "{\"region\": \"eu\"}");
                if (ids.length > 1) {
                    insert.addBatch();
                }
            }
            System.out.println(ids.length > 1 ? IntStream.of(insert.executeBatch()).sum() : insert.executeUpdate());
        } catch (SQLException error) {
            var code = error.getSQLState();
            var isDuplicate = code.equals("23505");
            System.out.println(isDuplicate ? code + " " + ((PSQLException) error).getServerErrorMessage().getConstraint() : code);
        }
    }
}
