import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;

/**
 * A web server that registers itself with Rollcall.java. Compile it with {@code javac Rollcall.java Shop.java}, and
 * run it with {@code ADDRESS=127.0.0.1:9000 java Shop}.
 */
public final class Shop {
    public static void main(String[] args) throws IOException {
        String address = System.getenv().getOrDefault("ADDRESS", "127.0.0.1:9000");
        URI uri = URI.create("http://" + address);

        // The server answers every path, including /healthz, with status 200.
        HttpServer server = HttpServer.create(new InetSocketAddress(uri.getHost(), uri.getPort()), 0);
        server.createContext("/", exchange -> {
            exchange.sendResponseHeaders(200, -1);
            exchange.close();
        });
        server.start();

        // The JVM runs the hook on SIGINT and SIGTERM, and the server keeps answering until the hook returns.
        Rollcall registration = Rollcall.start("shop", address, "/healthz");
        Runtime.getRuntime().addShutdownHook(new Thread(registration::stop));
    }
}
