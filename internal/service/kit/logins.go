package kit

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// linkLogin is like saslProperties, but also knows the mechanism that uses the node's own keys.
func linkLogin(keys map[string]string) (*SASL, error) {
	s := &SASL{Mechanism: strings.ToUpper(strings.TrimSpace(keys["sasl.mechanism"]))}
	module, err := loginModule(keys)
	switch {
	case err != nil:
	case slices.Contains(Mechanisms, s.Mechanism) || s.Mechanism == BearerMechanism || usesKerberos(s.Mechanism, module):
		return saslProperties(keys)
	case s.Mechanism == "AWS_MSK_IAM":
		s.login, err = iamLogin(keys, module)
	default:
		err = fmt.Errorf("sasl.mechanism: %q is not supported; set it to one of %s, OAUTHBEARER, AWS_MSK_IAM, GSSAPI",
			keys["sasl.mechanism"], strings.Join(Mechanisms, ", "))
	}
	return s, err
}

// builtInClasses are the Java classes whose work this package does.
var builtInClasses = []string{
	"org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
	"org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
	"org.apache.kafka.common.security.oauthbearer.ClientCredentialsJwtRetriever",
	"org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
	"org.apache.kafka.common.security.oauthbearer.FileJwtRetriever",
	"software.amazon.msk.auth.iam.IAMClientCallbackHandler",
}

// checkModule refuses other classes and options, because ignoring them could log in as another user.
func checkModule(m config.LoginModule, class string, options ...string) error {
	if m.Class != "" && !m.Is(class) {
		return fmt.Errorf("sasl.jaas.config: the login module %s does not fit sasl.mechanism; use %s", m.Class, class)
	}
	for _, name := range slices.Sorted(maps.Keys(m.Options)) {
		if !slices.Contains(options, name) && !strings.HasPrefix(name, "extension_") {
			return fmt.Errorf("sasl.jaas.config: the option %s is not supported; the options are %s", name, strings.Join(options, ", "))
		}
	}
	return nil
}

// iamLogin logs in to Amazon MSK. The region comes from the broker's name, or else from AWS_REGION.
func iamLogin(keys map[string]string, m config.LoginModule) (sasl.Mechanism, error) {
	a := aws.Auth{AccessKey: m.Options["awsAccessKeyId"], SecretKey: m.Options["awsSecretAccessKey"], SessionToken: m.Options["awsSessionToken"]}
	if a == (aws.Auth{}) {
		a = aws.Auth{AccessKey: os.Getenv("AWS_ACCESS_KEY_ID"), SecretKey: os.Getenv("AWS_SECRET_ACCESS_KEY"), SessionToken: os.Getenv("AWS_SESSION_TOKEN")}
	}
	switch err := checkModule(m, "IAMLoginModule", "awsAccessKeyId", "awsSecretAccessKey", "awsSessionToken"); {
	case err != nil:
		return nil, err
	case !strings.EqualFold(strings.TrimSpace(keys["security.protocol"]), "SASL_SSL"):
		return nil, errors.New("AWS_MSK_IAM needs security.protocol=SASL_SSL")
	case a.AccessKey == "" || a.SecretKey == "":
		return nil, errors.New("AWS_MSK_IAM needs awsAccessKeyId and awsSecretAccessKey in sasl.jaas.config, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY on every node")
	}
	a.UserAgent = "gregor"
	return a.AsManagedStreamingIAMMechanism(), nil
}
