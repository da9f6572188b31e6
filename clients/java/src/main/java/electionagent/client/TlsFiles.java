package electionagent.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.Arrays;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** Keeps a TLS configuration up to date with a CA file and a client certificate. Thread-safe. */
final class TlsFiles {
  private static final long REREAD_NANOS = TimeUnit.SECONDS.toNanos(1);
  private static final String KEY_PAIR_HINT =
      "expected a matching pair in unencrypted PEM; convert a key with openssl pkey, "
          + "a certificate with openssl x509, or PKCS#12 with openssl pkcs12 -nodes";

  private final Path caFile;
  private final Path certFile;
  private final Path keyFile;
  private String caText;
  private String certText;
  private TrustManager[] trustManagers;
  private KeyManager[] keyManagers;
  private Trust trust;
  private long readNanos = System.nanoTime();

  /** The CA file or the other two can be null. */
  TlsFiles(Path caFile, Path certFile, Path keyFile) {
    this.caFile = caFile;
    this.certFile = certFile;
    this.keyFile = keyFile;
    loadCa();
    loadKeyPair();
    updateTrust();
  }

  synchronized Trust trust(boolean reload) {
    if (reload) {
      reread(this::loadCa);
    }
    // A renewed certificate must be in use before the previous one makes a request fail.
    if (reload || System.nanoTime() - readNanos >= REREAD_NANOS) {
      readNanos = System.nanoTime();
      reread(this::loadKeyPair);
    }
    return trust;
  }

  /** Returns false if the CA file is being updated. */
  synchronized boolean reloadCa() {
    boolean canBeUpdated = caFile != null && Files.isRegularFile(caFile);
    if (!canBeUpdated) {
      return true; // a pipe or a deleted file stays unusable
    }
    return reread(this::loadCa);
  }

  private boolean reread(Runnable load) {
    try {
      load.run();
      updateTrust();
      return true;
    } catch (ConfigException ignored) {
      return false; // a file may be in the middle of an update, so its previous content applies
    }
  }

  private void updateTrust() {
    var source = Arrays.asList(caText, certText);
    if (trust != null && trust.source().equals(source)) {
      return;
    }
    try {
      var context = SSLContext.getInstance("TLS");
      context.init(keyManagers, trustManagers, null);
      trust = new Trust(source, context);
    } catch (GeneralSecurityException e) {
      throw new ConfigException("cannot set up TLS: " + e, e);
    }
  }

  private void loadCa() {
    try {
      String text = caFile == null ? null : Config.readText(caFile);
      if (text == null || text.equals(caText)) {
        return;
      }
      var in = new ByteArrayInputStream(text.getBytes(UTF_8));
      var roots = KeyStore.getInstance(KeyStore.getDefaultType());
      roots.load(null, null);
      for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(in)) {
        roots.setCertificateEntry("ca-" + roots.size(), certificate);
      }
      if (roots.size() == 0) {
        throw new CertificateException("no certificate found");
      }
      // The JDK ignores a truncated last certificate, as in a file that is being written.
      var blocks = text.lines().filter(line -> line.startsWith("-----BEGIN CERTIFICATE-"));
      if (roots.size() < blocks.count()) {
        throw new CertificateException("a certificate is incomplete");
      }
      var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
      factory.init(roots);
      trustManagers = factory.getTrustManagers();
      caText = text;
    } catch (IOException | GeneralSecurityException e) {
      throw new ConfigException("cannot load caFile \"" + caFile + "\": " + e, e);
    }
  }

  private void loadKeyPair() {
    try {
      String text = certFile == null ? null : Config.readText(certFile);
      if (text != null && !text.equals(certText)) {
        keyManagers = PemKeyPair.parse(text, Config.readText(keyFile), certText != null);
        certText = text;
      }
    } catch (IOException | GeneralSecurityException | IllegalArgumentException e) {
      String message = "cannot load ELECTION_TLS_CERT \"%s\" and ELECTION_TLS_KEY \"%s\": %s; %s";
      throw new ConfigException(message.formatted(certFile, keyFile, e, KEY_PAIR_HINT), e);
    }
  }
}
