import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.Date;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.time.OffsetDateTime;
import java.util.Arrays;

/** Prints what JDBC gets: java Jdbc URL PART [SQL] */
public class Jdbc {
    public static void main(String[] arguments) throws SQLException {
        try (var connection = DriverManager.getConnection(arguments[0])) {
            switch (arguments[1]) {
                case "query" -> print(connection.createStatement().executeQuery(arguments[2]));
                case "timeout" -> timeout(connection, arguments[2]);
                case "prepared" -> prepared(connection);
                case "batches" -> batches(connection);
                case "metadata" -> metadata(connection);
                default -> throw new IllegalArgumentException(arguments[1]);
            }
        }
    }

    /** After five runs, the driver names the statement and asks for binary results. */
    static void prepared(Connection connection) throws SQLException {
        var statement = connection.prepareStatement("""
            SELECT *, ts::date AS local_day, ts::timestamp AS wall, units::int AS whole, price::float8 AS rough FROM events
            WHERE ts >= ? AND ts < ? AND day <> ? AND units > ? AND price > ? AND paid = ? AND meter <> ? AND customer = ANY(?)
            ORDER BY ts, id LIMIT ?""");
        var parameters = statement.getParameterMetaData();
        for (int n = 1; n <= parameters.getParameterCount(); n++) {
            line(parameters.getParameterTypeName(n));
        }
        for (int run = 0; run < 8; run++) {
            statement.setTimestamp(1, Timestamp.valueOf("2026-03-28 22:30:00.5"));
            statement.setObject(2, OffsetDateTime.parse("2026-11-01T01:30:00-05:00"));
            statement.setDate(3, Date.valueOf("2026-03-30"));
            statement.setInt(4, 20 * run);
            statement.setBigDecimal(5, new BigDecimal("0.125"));
            statement.setBoolean(6, run % 2 == 0);
            statement.setString(7, "storage");
            statement.setArray(8, connection.createArrayOf("text", new String[] {"c0", "c1", "c" + run}));
            statement.setLong(9, 100);
            print(statement.executeQuery());
        }
    }

    static void batches(Connection connection) throws SQLException {
        connection.setTransactionIsolation(Connection.TRANSACTION_REPEATABLE_READ);
        connection.setReadOnly(true);
        connection.setAutoCommit(false);
        var statement = connection.createStatement();
        statement.setFetchSize(300);
        var rows = statement.executeQuery("SELECT * FROM events ORDER BY id");
        line(connection.getTransactionIsolation(), connection.isValid(60));
        print(rows);
        statement.setMaxRows(3);
        print(statement.executeQuery("SELECT * FROM customers ORDER BY id"));
        connection.commit();
    }

    static void metadata(Connection connection) throws SQLException {
        var database = connection.getMetaData();
        line(connection.getCatalog(), connection.getSchema(), database.getMaxColumnNameLength());
        print(database.getSchemas());
        print(database.getTables(null, null, "%", new String[] {"TABLE", "VIEW"}));
        print(database.getColumns(null, "public", "%", "%"));
        print(database.getPrimaryKeys(null, "public", "events"));
        print(database.getImportedKeys(null, "public", "events"));
        print(database.getIndexInfo(null, "public", "events", false, true));
    }

    static void timeout(Connection connection, String slow) throws SQLException {
        var statement = connection.createStatement();
        statement.setQueryTimeout(1);
        try {
            statement.executeQuery(slow);
            throw new AssertionError("the statement was not cancelled");
        } catch (SQLException error) {
            line(error.getSQLState(), connection.isValid(60));
        }
    }

    static void print(ResultSet rows) throws SQLException {
        var columns = rows.getMetaData();
        var values = new Object[columns.getColumnCount()];
        for (int n = 1; n <= values.length; n++) {
            line(columns.getColumnLabel(n), columns.getColumnTypeName(n), columns.getPrecision(n), columns.getScale(n));
        }
        while (rows.next()) {
            for (int n = 1; n <= values.length; n++) {
                var value = rows.getObject(n);
                // The local time would hide a wrong offset in the hour that repeats.
                var shown = value instanceof Timestamp time ? time.toInstant() : value;
                values[n - 1] = value == null ? null : value.getClass().getSimpleName() + " " + shown;
            }
            line(values);
        }
    }

    static void line(Object... values) {
        System.out.println(Arrays.toString(values));
    }
}
