package peer;

import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.utils.Utils;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;

/** Gives a test's PLAINTEXT clients a principal: authenticates each connection to a node with SASL PLAIN, then copies bytes both ways. */
final class Gateway implements AutoCloseable {
    static final String PASSWORD = "gateway";

    /** Clients connect to `front`; the node listens on `back`. */
    record Route(int front, int back, String user) { }

    private final Route route;
    private final ServerSocket server;

    Gateway(Route route) throws IOException {
        this.route = route;
        server = new ServerSocket(route.front, 128, InetAddress.getLoopbackAddress());
        spawn(() -> {
            while (true) {
                Socket client = server.accept();
                spawn(() -> serve(client));
            }
        });
    }

    private void serve(Socket client) throws IOException {
        try (client; var node = new Socket(InetAddress.getLoopbackAddress(), route.back)) {
            client.setTcpNoDelay(true);
            node.setTcpNoDelay(true);
            byte[] token = ("\0" + route.user + "\0" + PASSWORD).getBytes(StandardCharsets.UTF_8);
            call(node, new SaslHandshakeRequest(new SaslHandshakeRequestData().setMechanism("PLAIN"), (short) 1));
            call(node, new SaslAuthenticateRequest(new SaslAuthenticateRequestData().setAuthBytes(token), (short) 1));
            spawn(() -> {
                try {
                    client.getInputStream().transferTo(node.getOutputStream());
                } finally {
                    node.shutdownOutput();
                }
            });
            node.getInputStream().transferTo(client.getOutputStream());
        }
    }

    private static void call(Socket node, AbstractRequest request) throws IOException {
        var header = new RequestHeader(request.apiKey(), request.version(), "gateway", 0);
        byte[] body = Utils.toArray(request.serializeWithHeader(header));
        node.getOutputStream().write(ByteBuffer.allocate(4 + body.length).putInt(body.length).put(body).array());
        var in = new DataInputStream(node.getInputStream());
        var errors = AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header).errorCounts();
        if (!errors.containsKey(Errors.NONE)) throw new IllegalStateException(request.apiKey() + " of the gateway failed: " + errors);
    }

    private interface Task { void run() throws IOException; }

    private static void spawn(Task task) {
        var thread = new Thread(() -> {
            try {
                task.run();
            } catch (IOException e) {
                // A socket was closed.
            }
        }, "gateway");
        thread.setDaemon(true);
        thread.start();
    }

    @Override
    public void close() throws IOException {
        server.close();
    }
}
