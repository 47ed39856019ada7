import java.io.BufferedInputStream;
import java.io.DataInputStream;
import java.io.FileInputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.security.KeyStore;
import java.security.Security;
import java.security.cert.CertificateFactory;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

/**
 * Pipe PORT SUITE: sends the frames on standard input over TLS, and copies the replies to standard output.
 * As in openssl s_client, the line "K" or "k" between two frames starts a key update.
 */
final class Pipe {
    private static final char[] PASSWORD = "secret".toCharArray();

    public static void main(String[] args) throws Exception {
        // Java also starts key updates by itself, after this many bytes in either direction.
        Security.setProperty("jdk.tls.keyLimits",
                "AES/GCM/NoPadding KeyUpdate 2^16, ChaCha20-Poly1305 KeyUpdate 2^16");
        SSLSocket socket = (SSLSocket) context().getSocketFactory()
                .createSocket("127.0.0.1", Integer.parseInt(args[0]));
        socket.setTcpNoDelay(true);
        socket.setEnabledCipherSuites(new String[] {args[1]});
        socket.startHandshake();
        new Thread(() -> copyReplies(socket)).start();

        DataInputStream input = new DataInputStream(new BufferedInputStream(System.in));
        for (int first = input.read(); first >= 0; first = input.read()) {
            if (first == 'K' || first == 'k') {
                input.readByte();
                socket.startHandshake();
                System.err.println("KEYUPDATE");
            } else {
                int length = input.readUnsignedByte() << 16 | input.readUnsignedShort();
                ByteBuffer frame = ByteBuffer.allocate(4 + length).putInt(length).put(input.readNBytes(length));
                socket.getOutputStream().write(frame.array());
            }
        }
        System.exit(0);
    }

    private static void copyReplies(SSLSocket socket) {
        try {
            socket.getInputStream().transferTo(System.out);
        } catch (IOException error) {
            error.printStackTrace();
        }
        System.exit(1);
    }

    private static SSLContext context() throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(new FileInputStream("client.p12"), PASSWORD);
        store.setCertificateEntry("server",
                CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream("server.crt")));
        KeyManagerFactory keys = KeyManagerFactory.getInstance("SunX509");
        keys.init(store, PASSWORD);
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        return context;
    }
}
