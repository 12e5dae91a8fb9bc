import java.net.InetSocketAddress;
import java.net.URI;
import java.util.HashMap;
import org.apache.iceberg.jdbc.JdbcCatalog;
import org.apache.iceberg.rest.RESTCatalogAdapter;
import org.apache.iceberg.rest.RESTCatalogServlet;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.ee10.servlet.ServletHolder;
import org.eclipse.jetty.server.Server;

/** Serves Apache's REST catalog at the port of the property "uri". The arguments are properties, as NAME=VALUE. */
public class Catalog {
    public static void main(String[] args) throws Exception {
        var properties = new HashMap<String, String>();
        for (String argument : args) {
            String[] pair = argument.split("=", 2);
            properties.put(pair[0], pair[1]);
        }
        int port = URI.create(properties.get("uri")).getPort();
        properties.put("uri", "jdbc:sqlite::memory:");
        properties.put("clients", "1"); // each connection would have its own database
        properties.put("jdbc.schema-version", "V1");
        properties.put("jdbc.strict-mode", "true"); // a table needs its namespace
        var catalog = new JdbcCatalog();
        catalog.initialize("lake", properties);

        var handler = new ServletContextHandler();
        handler.addServlet(new ServletHolder(new RESTCatalogServlet(new RESTCatalogAdapter(catalog))), "/*");
        var server = new Server(new InetSocketAddress("127.0.0.1", port));
        server.setHandler(handler);
        server.start();
        server.join();
    }
}
