package kit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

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
