package electionagent.client;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.security.GeneralSecurityException;
import java.security.KeyException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;

/** Parses a PEM certificate chain and its key, in PKCS#8, PKCS#1 or SEC 1 form. */
final class PemKeyPair {
  private static final Pattern CERTIFICATE = Pattern.compile("-----BEGIN CERTIFICATE-----([^-]*)");
  private static final Pattern KEY =
      Pattern.compile("-----BEGIN (RSA |EC )?PRIVATE KEY-----([^-]*)-----END");
  private static final int INTEGER = 0x02;
  private static final int OCTET_STRING = 0x04;
  private static final int SEQUENCE = 0x30;

  private PemKeyPair() {}

  /** Rejects a renewal that is not yet valid, so that the previous pair stays in use. */
  static KeyManager[] parse(String certText, String keyText, boolean isRenewal)
      throws GeneralSecurityException, IOException {
    var chain = new ArrayList<Certificate>();
    for (var block = CERTIFICATE.matcher(certText); block.find(); ) {
      var in = new ByteArrayInputStream(Base64.getMimeDecoder().decode(block.group(1)));
      chain.add(CertificateFactory.getInstance("X.509").generateCertificate(in));
    }
    if (chain.isEmpty()) {
      throw new CertificateException("no PEM certificate");
    }
    var leaf = (X509Certificate) chain.get(0);
    if (isRenewal && leaf.getNotBefore().toInstant().isAfter(Instant.now())) {
      throw new CertificateException("the certificate is not yet valid");
    }
    PublicKey publicKey = leaf.getPublicKey();
    PrivateKey key = parseKey(keyText, publicKey);
    if (!matches(key, publicKey)) {
      throw new KeyException("the key does not match the certificate");
    }
    // The store stays in memory. PKCS12 would spend time on deriving an encryption key.
    var store = KeyStore.getInstance("JKS");
    var password = new char[0];
    store.load(null, null);
    store.setKeyEntry("client", key, password, chain.toArray(Certificate[]::new));
    var factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    factory.init(store, password);
    return factory.getKeyManagers();
  }

  private static PrivateKey parseKey(String text, PublicKey publicKey)
      throws GeneralSecurityException {
    var block = KEY.matcher(text);
    if (!block.find()) {
      throw new KeyException("no unencrypted PEM private key");
    }
    byte[] key = Base64.getMimeDecoder().decode(block.group(2));
    if (block.group(1) != null) {
      // The JDK reads only PKCS#8, which adds a version and an algorithm to the other forms.
      key = der(SEQUENCE, der(INTEGER, new byte[1]), algorithm(publicKey), der(OCTET_STRING, key));
    }
    var factory = KeyFactory.getInstance(publicKey.getAlgorithm());
    return factory.generatePrivate(new PKCS8EncodedKeySpec(key));
  }

  /** Returns the first member of SubjectPublicKeyInfo. For RSA and EC, its length is one byte. */
  private static byte[] algorithm(PublicKey key) {
    byte[] info = key.getEncoded();
    int start = 2 + (info[1] < 0 ? info[1] & 0x7f : 0);
    return Arrays.copyOfRange(info, start, start + 2 + info[start + 1]);
  }

  /** Encodes a value of less than 64 KiB. */
  private static byte[] der(int tag, byte[]... parts) {
    int length = Arrays.stream(parts).mapToInt(part -> part.length).sum();
    var out = new ByteArrayOutputStream();
    out.write(tag);
    if (length > 0xff) {
      out.write(0x82);
      out.write(length >> 8);
    } else if (length > 0x7f) {
      out.write(0x81);
    }
    out.write(length);
    Arrays.stream(parts).forEach(out::writeBytes);
    return out.toByteArray();
  }

  private static boolean matches(PrivateKey key, PublicKey publicKey)
      throws GeneralSecurityException {
    var signature =
        Signature.getInstance(
            switch (key.getAlgorithm()) {
              case "RSA" -> "SHA256withRSA";
              case "EC" -> "SHA256withECDSA";
              default -> key.getAlgorithm();
            });
    signature.initSign(key);
    signature.update((byte) 0);
    byte[] signed = signature.sign();
    signature.initVerify(publicKey);
    signature.update((byte) 0);
    return signature.verify(signed);
  }
}
