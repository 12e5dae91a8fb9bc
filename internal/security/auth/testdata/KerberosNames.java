import java.io.*;
import java.util.List;
import org.apache.kafka.common.security.kerberos.*;

/** Prints the user for each line with rules and a principal, or "" if there is none. */
public class KerberosNames {
    public static void main(String[] args) {
        new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(fields -> {
            try {
                var namer = KerberosShortNamer.fromUnparsedRules("A.ORG", List.of(fields[0].split(",")));
                System.out.println(namer.shortName(KerberosName.parse(fields[1])));
            } catch (IOException | IllegalArgumentException refusal) {
                System.out.println();
            }
        });
    }
}
