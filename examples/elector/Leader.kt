// Prints each leadership change of this pod, using Spring WebFlux.
//
// ELECTOR_SSE_URL is the sidecar (default: http://localhost:6060/sse). POD_NAME defaults to the host name.
import java.net.InetAddress
import java.time.Duration
import org.springframework.core.ParameterizedTypeReference
import org.springframework.http.client.reactive.ReactorClientHttpConnector
import org.springframework.http.codec.ServerSentEvent
import org.springframework.web.reactive.function.client.WebClient
import reactor.core.publisher.Flux
import reactor.core.publisher.Mono
import reactor.netty.http.client.HttpClient

data class Leader(val name: String, val last_update: String)

fun main() {
    val url = System.getenv("ELECTOR_SSE_URL") ?: "http://localhost:6060/sse"
    val me = System.getenv("POD_NAME")?.ifEmpty { null } ?: InetAddress.getLocalHost().hostName
    // The sidecar sends a keepalive every 15 s. Keepalives are not events, so Flux.timeout() would miss them.
    val connector = ReactorClientHttpConnector(HttpClient.create().responseTimeout(Duration.ofSeconds(40)))
    val events = WebClient.builder().clientConnector(connector).build().get().uri(url).retrieve()
        .bodyToFlux(object : ParameterizedTypeReference<ServerSentEvent<Leader>>() {})
        .flatMap { event -> Mono.justOrEmpty(event.data()?.name) }
        .onErrorResume { Mono.empty() }
    Flux.concat(events, Mono.just("")) // a closed stream ends leadership
        .repeatWhen { it.delayElements(Duration.ofSeconds(1)) }
        .map { it == me }
        .distinctUntilChanged()
        .doOnNext { leads -> println(if (leads) "leader" else "not leader") }
        .blockLast()
}
