import software.amazon.awssdk.auth.credentials.*;
import software.amazon.awssdk.auth.signer.Aws4Signer;
import software.amazon.awssdk.auth.signer.params.Aws4PresignerParams;
import software.amazon.awssdk.http.SdkHttpFullRequest;
import software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler;
import software.amazon.msk.auth.iam.internals.AWS4SignedPayloadGenerator;
import software.amazon.msk.auth.iam.internals.AuthenticationRequestParams;

import java.time.*;
import java.time.format.DateTimeFormatter;
import java.util.Arrays;

/**
 * Signs with AWS's library, without any credential provider. Each argument is "HOST TIME ID SECRET [SESSION_TOKEN]", and
 * prints three lines: the AWS_MSK_IAM message at that time, the same for now, and the OAUTHBEARER token for now.
 */
public class Sign {
    public static void main(String[] args) throws Exception {
        for (String argument : args) {
            String[] words = argument.split(" ");
            AwsCredentials key = words.length > 4
                    ? AwsSessionCredentials.create(words[2], words[3], words[4]) : AwsBasicCredentials.create(words[2], words[3]);
            var login = AuthenticationRequestParams.create(words[0], key, "java");
            var generator = new AWS4SignedPayloadGenerator();
            // The library has no clock to set, so its steps are called one by one.
            Instant time = OffsetDateTime.parse(words[1], DateTimeFormatter.ofPattern("yyyyMMdd'T'HHmmssX")).toInstant();
            var atTime = Aws4PresignerParams.builder().signingClockOverride(Clock.fixed(time, ZoneOffset.UTC))
                    .expirationTime(time.plusSeconds(900)).awsCredentials(key)
                    .signingName(login.getServiceScope()).signingRegion(login.getRegion()).build();
            var signed = Aws4Signer.create().presign((SdkHttpFullRequest) call(generator, "createRequestForSigning", login), atTime);
            System.out.println(new String((byte[]) call(generator, "toPayloadBytes", signed, login)));
            System.out.println(new String(generator.signedPayload(login)));
            System.out.println(call(new IAMOAuthBearerLoginCallbackHandler(), "generateTokenValue", key, login.getRegion()));
        }
    }

    private static Object call(Object target, String name, Object... arguments) throws Exception {
        var method = Arrays.stream(target.getClass().getDeclaredMethods()).filter(it -> it.getName().equals(name)).findAny().orElseThrow();
        method.setAccessible(true);
        return method.invoke(target, arguments);
    }
}
