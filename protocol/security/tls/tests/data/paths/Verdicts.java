import java.nio.file.*;
import java.security.KeyStore;
import java.security.cert.*;
import javax.net.ssl.*;

/** Prints the JDK's verdict on each line of a file: the names of a client's chain, then of the trusted certificate. */
public class Verdicts {
    public static void main(String[] args) throws Exception {
        for (String line : Files.readAllLines(Path.of(args[0]))) {
            String[] names = line.split(" ");
            KeyStore store = KeyStore.getInstance("JKS");
            store.load(null, null);
            store.setCertificateEntry("trusted", read(names[names.length - 1]));
            TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
            factory.init(store);
            try {
                X509Certificate[] chain = new X509Certificate[names.length - 1];
                for (int i = 0; i < chain.length; i++) chain[i] = read(names[i]);
                ((X509TrustManager) factory.getTrustManagers()[0]).checkClientTrusted(chain, "EC");
                System.out.println("accepted " + line);
            } catch (CertificateException | RuntimeException rejection) {
                System.out.println("rejected " + line);
            }
        }
    }

    static X509Certificate read(String name) throws Exception {
        try (var file = Files.newInputStream(Path.of(name + ".crt"))) {
            return (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(file);
        }
    }
}
