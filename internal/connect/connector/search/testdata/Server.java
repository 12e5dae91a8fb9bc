import java.util.List;
import java.util.Map;
import org.opensearch.common.settings.Settings;
import org.opensearch.node.InternalSettingsPreparer;
import org.opensearch.node.Node;
import org.opensearch.transport.Netty4Plugin;

/** An OpenSearch node. The arguments are its directory, and its ports for HTTP and for other nodes. */
class Server extends Node {
    Server(Settings settings) {
        super(InternalSettingsPreparer.prepareEnvironment(settings, Map.of(), null, () -> "test"), List.of(Netty4Plugin.class), true);
    }

    public static void main(String[] args) throws Exception {
        new Server(Settings.builder().put("path.home", args[0]).put("http.port", args[1]).put("transport.port", args[2]).put("network.host", "127.0.0.1")
            .put("discovery.type", "single-node").put("cluster.routing.allocation.disk.threshold_enabled", false).build()).start();
        Thread.currentThread().join(); // all other threads are daemons
    }
}
