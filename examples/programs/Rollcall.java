import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLEncoder;
import java.util.Arrays;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * Registers this process with rollcall over HTTP. Copy this file into your application. It needs Java 17 or later.
 *
 * <p>Call {@link #start} once the application listens, and {@link #stop} before it closes its port.
 *
 * <p>The environment variable EDS lists the URLs of EDS servers or of the local agent, separated by commas (default
 * http://127.0.0.1:8080). TOKEN is a registrar's token, if the EDS server requires one.
 */
public final class Rollcall {
    // The server sends a line at least every 15 seconds, so a longer silence means that it is unreachable.
    private static final int TIMEOUT_MILLIS = 20_000;

    // The JDK has no JSON parser. If your application has one, use it in place of these patterns.
    private static final Pattern SERVERS = Pattern.compile("\"servers\":\\[\"(.*?)\"]");
    private static final Pattern AGAIN = Pattern.compile("\"again_in_s\":(\\d+)");

    private final String path;
    private final String body;
    private final CountDownLatch stopped = new CountDownLatch(1);
    private final List<String> givenServers =
            List.of(System.getenv().getOrDefault("EDS", "http://127.0.0.1:8080").split(","));
    private volatile List<String> servers = givenServers;
    private int retrySeconds = 1;

    private Rollcall(String service, String address, String health) {
        path = "/register/" + URLEncoder.encode(service, UTF_8) + "/" + URLEncoder.encode(address, UTF_8);
        // URI.create rejects quotes and backslashes, so the path is safe to put into a JSON string.
        // The instance is new at each start, so a renewal that is still in flight cannot undo the deregistration, and
        // the deregistration does not affect another process at the same address.
        body = "{\"health\":\"%s\",\"instance\":\"%s\"}".formatted(URI.create(health), UUID.randomUUID());
    }

    /**
     * Registers an endpoint and returns at once. Failures are logged and retried.
     *
     * @param service the name of the service
     * @param address for example "10.0.0.7:9000" or "[2001:db8::7]:9000"
     * @param health the endpoint gets traffic once a GET of this path succeeds
     */
    public static Rollcall start(String service, String address, String health) {
        Rollcall registration = new Rollcall(service, address, health);
        Thread thread = new Thread(registration::keepRegistered, "rollcall");
        thread.setDaemon(true);
        thread.start();
        return registration;
    }

    /** Deregisters and waits for requests in flight. Returns whether rollcall confirmed that they have finished. */
    public boolean stop() {
        stopped.countDown();
        for (String server : servers) {
            try (BufferedReader response = request(server, "DELETE", "wait=acked")) {
                String answer = response.readLine();
                if (answer == null || !answer.contains("\"acked\":true")) {
                    log("deregistered, but requests may still be in flight: " + answer);
                    return false;
                }
                log("deregistered, no requests in flight");
                return true;
            } catch (IOException e) {
                log("cannot deregister at " + server + ": " + e);
            }
        }
        return false;
    }

    private void keepRegistered() {
        try {
            do {
                holdAtAnyServer();
            } while (!stopped.await(retrySeconds, TimeUnit.SECONDS));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void holdAtAnyServer() {
        for (String server : servers) {
            if (stopped.getCount() == 0) {
                return;
            }
            try {
                hold(server);
                return;
            } catch (IOException e) {
                log("cannot register at " + server + ": " + e);
            }
        }
    }

    /** Registers the endpoint and keeps the request open, so that the server notices a crash at once. */
    private void hold(String server) throws IOException {
        try (BufferedReader response = request(server, "PUT", "hold=true")) {
            String line;
            while ((line = response.readLine()) != null && stopped.getCount() > 0) {
                if (!line.isEmpty()) { // An empty line is a heartbeat.
                    readStatus(server, line);
                }
            }
        }
    }

    private void readStatus(String server, String status) throws IOException {
        Matcher addresses = SERVERS.matcher(status);
        Matcher again = AGAIN.matcher(status);
        if (!addresses.find() || !again.find()) {
            throw new IOException("unexpected response: " + status);
        }
        // Stay with this URL until it fails, because a reverse proxy decides whom the requests come from.
        String scheme = URI.create(server).getScheme();
        Stream<String> others = Arrays.stream(addresses.group(1).split("\",\"")).map(other -> scheme + "://" + other);
        servers = Stream.concat(Stream.concat(Stream.of(server), givenServers.stream()), others).distinct().toList();
        retrySeconds = Integer.parseInt(again.group(1));
        log(status.contains("\"served\":true") ? "in service" : "not in service: " + status);
    }

    /** Sends a request, and throws an exception with the server's explanation unless the status is 200. */
    private BufferedReader request(String server, String method, String query) throws IOException {
        var connection = (HttpURLConnection) URI.create(server + path + "?" + query).toURL().openConnection();
        connection.setRequestMethod(method);
        connection.setConnectTimeout(TIMEOUT_MILLIS);
        connection.setReadTimeout(TIMEOUT_MILLIS);
        String token = System.getenv("TOKEN");
        if (token != null) {
            connection.setRequestProperty("Authorization", "Bearer " + token);
        }
        connection.setDoOutput(true);
        try (OutputStream out = connection.getOutputStream()) {
            out.write(body.getBytes(UTF_8));
        }
        int status = connection.getResponseCode();
        if (status != HttpURLConnection.HTTP_OK) {
            try (InputStream error = connection.getErrorStream()) {
                String detail = error == null ? "" : new String(error.readAllBytes(), UTF_8).strip();
                throw new IOException("status " + status + ": " + detail);
            }
        }
        return new BufferedReader(new InputStreamReader(connection.getInputStream(), UTF_8));
    }

    // This does not use java.util.logging, which drops messages once the JVM has begun to shut down.
    private static void log(String message) {
        System.err.println("rollcall: " + message);
    }
}
