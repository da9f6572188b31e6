import java.io.IOException;
import java.net.InetAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;

/**
 * Queries the elector sidecar and prints whether this pod is the leader: java Leader.java (17 or later).
 *
 * <p>ELECTOR_GET_URL is the sidecar (default: http://localhost:6060/). POD_NAME defaults to the host name.
 */
public class Leader {
    static final HttpClient CLIENT = HttpClient.newBuilder().connectTimeout(Duration.ofSeconds(2)).build();

    static boolean leads(String url, String me) throws InterruptedException {
        var request = HttpRequest.newBuilder(URI.create(url)).timeout(Duration.ofSeconds(2)).build();
        try {
            var response = CLIENT.send(request, HttpResponse.BodyHandlers.ofString());
            // Pod names need no JSON escaping, so a substring match is exact.
            return response.statusCode() == 200 && response.body().contains("\"name\":\"" + me + "\"");
        } catch (IOException e) {
            return false; // without a response, assume that another pod leads
        }
    }

    public static void main(String[] args) throws Exception {
        var url = System.getenv().getOrDefault("ELECTOR_GET_URL", "http://localhost:6060/");
        var me = System.getenv().getOrDefault("POD_NAME", "");
        if (me.isEmpty()) { // an empty name would match an election without a leader
            me = InetAddress.getLocalHost().getHostName();
        }
        System.out.println(leads(url, me) ? "leader" : "not leader");
    }
}
