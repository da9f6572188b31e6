// Prints the data of each event, without a timeout or retry. Arguments: the URL, and the buffer size in bytes.
import org.springframework.http.MediaType
import org.springframework.web.reactive.function.client.WebClient

fun main(args: Array<String>) {
    WebClient.builder().codecs { it.defaultCodecs().maxInMemorySize(args[1].toInt()) }.build()
        .get().uri(args[0]).accept(MediaType.TEXT_EVENT_STREAM).retrieve()
        .bodyToFlux(Map::class.java)
        .doOnNext { println("event $it") }
        .blockLast()
}
