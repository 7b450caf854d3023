// SPDX-License-Identifier: Apache-2.0
import java.io.IOException;
import java.io.OutputStream;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerExtensionsValidatorCallback;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallback;

/** Lets the broker ask token_server.py whether a token is valid. Kafka ends the session at its expiry. */
public class TokenValidator implements AuthenticateCallbackHandler {
    private record Token(String value, long lifetimeMs, String principalName, Set<String> scope,
            Long startTimeMs) implements OAuthBearerToken {}

    @Override
    public void configure(Map<String, ?> config, String mechanism, List<AppConfigurationEntry> jaas) {}

    @Override
    public void close() {}

    @Override
    public void handle(Callback[] callbacks) throws IOException, UnsupportedCallbackException {
        for (Callback callback : callbacks) {
            if (callback instanceof OAuthBearerValidatorCallback login) {
                String verdict = post("/validate", login.tokenValue());
                if (verdict.matches("[0-9]+"))
                    login.token(new Token(login.tokenValue(), Long.parseLong(verdict), "ann", Set.of(), 0L));
                else
                    login.error(verdict, null, null);
            } else if (callback instanceof OAuthBearerExtensionsValidatorCallback extensions) {
                post("/extensions", new TreeMap<>(extensions.inputExtensions().map()).toString());
            } else {
                throw new UnsupportedCallbackException(callback);
            }
        }
    }

    private static String post(String path, String body) throws IOException {
        URI address = URI.create(System.getProperty("token.server") + path);
        HttpURLConnection request = (HttpURLConnection) address.toURL().openConnection(Proxy.NO_PROXY);

        request.setDoOutput(true);
        try (OutputStream out = request.getOutputStream()) {
            out.write(body.getBytes(StandardCharsets.UTF_8));
        }
        return new String(request.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    }
}
