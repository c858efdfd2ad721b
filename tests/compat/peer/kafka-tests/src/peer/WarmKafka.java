package peer;

import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;
import org.apache.logging.log4j.core.config.Configurator;

import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;

import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.file.Path;
import java.util.Deque;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedDeque;

/**
 * One run of a Kafka node, in a JVM that may have run others before it: most of what a test costs is a JVM's start. To the harness it is a
 * process. A JVM has one node at a time, and gets another only after a clean stop.
 *
 * <p>The JVM reads a line with the node's folder and starts it; at the next line it stops it, and writes a byte when that is done.
 */
public final class WarmKafka extends Process {
    private static final Deque<Process> IDLE = new ConcurrentLinkedDeque<>();
    /** A node that has stopped leaves some of its memory behind. */
    private static final int RUNS_MAX = 40;

    private final Process jvm;
    private final CompletableFuture<Integer> status = new CompletableFuture<>();
    private boolean stopping;

    /** Starts the node whose server.properties is in the folder; {@code fresh} makes a JVM if none is idle. */
    WarmKafka(ProcessBuilder fresh, Path folder) throws IOException {
        IDLE.removeIf(idle -> !idle.isAlive());
        Process idle = IDLE.poll();
        jvm = idle != null ? idle : fresh.redirectError(ProcessBuilder.Redirect.DISCARD).start();
        say(folder.toString());
        new Thread(this::awaitEnd, "warm-kafka").start();
    }

    public static void main(String[] none) throws Exception {
        var orders = new BufferedReader(new InputStreamReader(System.in));
        var harness = System.out;
        try {
            int runs = 0;
            for (String folder; (folder = orders.readLine()) != null; ) {
                var log = new PrintStream(new FileOutputStream(folder + "/log", true), true);
                System.setOut(log);
                System.setErr(log);
                Configurator.reconfigure(); // tests change the levels
                var server = new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps(folder + "/server.properties"), false), Time.SYSTEM);
                var started = CompletableFuture.runAsync(server::startup).exceptionally(WarmKafka::halt);
                if (orders.readLine() == null) break;
                started.join();
                server.shutdown();
                log.close();
                if (++runs == RUNS_MAX) break;
                harness.write('.');
                harness.flush();
            }
        } catch (Throwable error) {
            halt(error);
        }
        Runtime.getRuntime().halt(0);
    }

    private static Void halt(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
        return null;
    }

    private void say(String line) throws IOException {
        jvm.getOutputStream().write((line + "\n").getBytes());
        jvm.getOutputStream().flush();
    }

    private void awaitEnd() {
        boolean clean;
        try {
            clean = jvm.getInputStream().read() == '.';
        } catch (IOException e) {
            clean = false;
        }
        synchronized (this) {
            if (clean) IDLE.push(jvm);
            else jvm.destroyForcibly().onExit().join();
            status.complete(clean ? 0 : jvm.exitValue());
        }
    }

    @Override
    public synchronized void destroy() {
        if (stopping || status.isDone()) return;
        stopping = true;
        try {
            say("stop");
        } catch (IOException e) {
            jvm.destroyForcibly();
        }
    }

    @Override
    public synchronized Process destroyForcibly() {
        if (!status.isDone()) jvm.destroyForcibly().onExit().join();
        return this;
    }

    @Override
    public int waitFor() {
        return status.join();
    }

    @Override
    public int exitValue() {
        if (!status.isDone()) throw new IllegalThreadStateException("the node runs");
        return status.join();
    }

    @Override
    public long pid() {
        return jvm.pid();
    }

    @Override
    public OutputStream getOutputStream() {
        return OutputStream.nullOutputStream();
    }

    @Override
    public InputStream getInputStream() {
        return InputStream.nullInputStream();
    }

    @Override
    public InputStream getErrorStream() {
        return InputStream.nullInputStream();
    }
}
