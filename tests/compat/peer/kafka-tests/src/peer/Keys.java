package peer;

import java.math.BigInteger;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyPair;
import java.security.KeyPairGeneratorSpi;
import java.security.Provider;
import java.security.SecureRandom;
import java.security.Security;
import java.security.spec.RSAPrivateCrtKeySpec;
import java.security.spec.RSAPublicKeySpec;
import java.util.ArrayList;
import java.util.List;

import static java.math.BigInteger.ONE;
import static java.security.spec.RSAKeyGenParameterSpec.F4;

/**
 * Makes the tests' RSA keys from a few shared primes, since finding primes is most of a TLS test's time. Within one test all keys differ.
 * They protect nothing.
 */
public final class Keys extends KeyPairGeneratorSpi {
    private static final int BITS = 2048;
    private static final List<BigInteger> PRIMES = new ArrayList<>();
    private static int used;

    static void install() {
        Security.insertProviderAt(new Provider("peer", "1", "RSA keys from shared primes") {{ put("KeyPairGenerator.RSA", Keys.class.getName()); }}, 1);
    }

    static synchronized void onTestEnd() {
        used = 0;
    }

    /** Java turns to the next provider for a size that this one rejects. */
    @Override
    public void initialize(int bits, SecureRandom random) {
        if (bits != BITS) throw new java.security.InvalidParameterException("only " + BITS + " bits");
    }

    @Override
    public KeyPair generateKeyPair() {
        synchronized (Keys.class) {
            int first = used++, second = 1;
            while (first >= second) first -= second++;
            while (PRIMES.size() <= second) {
                var prime = BigInteger.probablePrime(BITS / 2, new SecureRandom());
                // With the second bit set too, every product has the full length.
                if (prime.testBit(BITS / 2 - 2) && !prime.mod(F4).equals(ONE)) PRIMES.add(prime);
            }
            return pair(PRIMES.get(first), PRIMES.get(second));
        }
    }

    private static KeyPair pair(BigInteger p, BigInteger q) {
        BigInteger n = p.multiply(q), d = F4.modInverse(p.subtract(ONE).multiply(q.subtract(ONE)));
        var secret = new RSAPrivateCrtKeySpec(n, F4, d, p, q, d.mod(p.subtract(ONE)), d.mod(q.subtract(ONE)), q.modInverse(p));
        try {
            var factory = KeyFactory.getInstance("RSA");
            return new KeyPair(factory.generatePublic(new RSAPublicKeySpec(n, F4)), factory.generatePrivate(secret));
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException(e);
        }
    }
}
