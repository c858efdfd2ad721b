package peer;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.channels.SocketChannel;
import java.util.ArrayDeque;
import java.util.Deque;

/**
 * Keeps the kernel from giving a node's port to another socket before the node starts, or while it is down. A socket that is bound with
 * SO_REUSEADDR and does not listen does that, and still lets the node listen.
 */
final class Ports {
    /** More than one test needs. */
    private static final int RESERVED_MAX = 200;
    private static final Deque<SocketChannel> RESERVED = new ArrayDeque<>();

    /** Reserves a port on which nothing listens, or a free one for 0. Returns the port. */
    static synchronized int reserve(int port) throws IOException {
        if (RESERVED.size() == RESERVED_MAX) RESERVED.removeFirst().close();
        var socket = SocketChannel.open().setOption(StandardSocketOptions.SO_REUSEADDR, true);
        RESERVED.addLast(socket);
        return socket.bind(new InetSocketAddress(port)).socket().getLocalPort();
    }
}
