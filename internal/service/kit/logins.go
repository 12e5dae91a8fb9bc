package kit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
	bearer "github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/oauth"
)

// linkLogin is like saslProperties, but also knows the mechanisms that call a URL or use the node's own keys.
func linkLogin(keys map[string]string) (*SASL, error) {
	s := &SASL{Mechanism: strings.ToUpper(strings.TrimSpace(keys["sasl.mechanism"]))}
	module, err := loginModule(keys)
	switch {
	case err != nil:
	case slices.Contains(Mechanisms, s.Mechanism):
		return saslProperties(keys)
	case s.Mechanism == "OAUTHBEARER":
		s.login, err = oauthLogin(keys, module)
	case s.Mechanism == "AWS_MSK_IAM":
		s.login, err = iamLogin(keys, module)
	default:
		err = fmt.Errorf("sasl.mechanism: %q is not supported; set it to one of %s, OAUTHBEARER, AWS_MSK_IAM", keys["sasl.mechanism"], strings.Join(Mechanisms, ", "))
	}
	return s, err
}

// builtInClasses are the Java classes whose work linkLogin does.
var builtInClasses = []string{
	"org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
	"org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
	"org.apache.kafka.common.security.oauthbearer.ClientCredentialsJwtRetriever",
	"org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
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

// tokenTimeout is shorter than a link's patience with a broker, so that the error names the provider.
const tokenTimeout = 4 * time.Second

// oauthLogin takes the settings of KIP-768 and KIP-1139.
func oauthLogin(keys map[string]string, m config.LoginModule) (sasl.Mechanism, error) {
	get := func(key string) string { return strings.TrimSpace(keys["sasl.oauthbearer."+key]) }
	client := &oauth.Client{TokenURL: get("token.endpoint.url"), Scope: cmp.Or(get("scope"), m.Options["scope"]),
		ID:     cmp.Or(get("client.credentials.client.id"), m.Options["clientId"]),
		Secret: cmp.Or(get("client.credentials.client.secret"), m.Options["clientSecret"])}
	if u, err := url.Parse(client.TokenURL); err != nil || u.User != nil || oauth.CheckURL(client.TokenURL) != nil {
		return nil, errors.New("sasl.oauthbearer.token.endpoint.url must be an https:// URL without a password")
	}
	if client.ID == "" || client.Secret == "" {
		return nil, errors.New("OAUTHBEARER needs sasl.oauthbearer.client.credentials.client.id and .secret, or clientId and clientSecret in sasl.jaas.config")
	}
	if strings.EqualFold(get("header.urlencode"), "true") {
		client.ID, client.Secret = url.QueryEscape(client.ID), url.QueryEscape(client.Secret)
	}
	extensions := map[string]string{}
	for name, value := range m.Options {
		if name, ok := strings.CutPrefix(name, "extension_"); ok {
			extensions[name] = value
		}
	}
	return bearer.Oauth(func(ctx context.Context) (bearer.Auth, error) {
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		token, err := client.Token(ctx)
		if err != nil { // not wrapped, because it would pass for a failure of the broker's connection
			err = fmt.Errorf("get an OAuth token: %v", err)
		}
		return bearer.Auth{Token: token, Extensions: extensions}, err
	}), checkModule(m, "OAuthBearerLoginModule", "clientId", "clientSecret", "scope")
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
