import java.io.File;
import java.sql.DriverManager;
import java.util.Properties;

class Requests {
    public static void main(String[] args) throws Exception {
        var properties = new Properties();
        properties.put("password", System.getenv("PGPASSWORD"));
        var conn = DriverManager.getConnection("SETTINGS", properties);
        conn.setAutoCommit(false);
        var insert = conn.prepareStatement("INSERT INTO orders (client) VALUES ('jdbc') RETURNING id");
        var select = conn.prepareStatement("SELECT * FROM orders WHERE id = ?");
        for (; !new File("stop").exists(); Thread.sleep(200)) {
            var added = insert.executeQuery();
            added.next();
            select.setLong(1, added.getLong(1));
            var isFound = select.executeQuery().next();
            conn.commit();
            System.out.println(isFound ? "ok" : "failed: no row");
        }
    }
}
