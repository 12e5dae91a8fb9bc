package manage

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// localAddress returns the address on which a node would listen if it were started with the command's environment
// variables. If there are several, it prefers one that uses neither TLS nor SASL. For a TLS listener of a Kafka image,
// it also returns settings that present the node's own certificate.
func localAddress(env command.Environment) (string, *kit.TLS) {
	var image config.Static
	if kafkaEnv, _ := strconv.ParseBool(env.Get("GREGOR_KAFKA_ENV")); kafkaEnv {
		image = env.ImageSettings()
	}
	protocols := config.ListenerProtocols(cmp.Or(image["listener.security.protocol.map"], env.Get("GREGOR_LISTENER_SECURITY_PROTOCOL_MAP")))
	controllers := config.SplitList(strings.ToUpper("CONTROLLER," + image["controller.listener.names"])) // a node does not open these
	var secure string
	var ownKey *kit.TLS
	for _, listener := range config.SplitList(cmp.Or(env.Get("GREGOR_LISTEN"), image["listeners"], env.Get("GREGOR_LISTENERS"))) {
		name, address, named := strings.Cut(listener, "://")
		if name = strings.ToUpper(name); !named {
			name, address = "", listener
		}
		host, port, err := net.SplitHostPort(address)
		if err != nil || named && slices.Contains(controllers, name) {
			continue
		}
		if host == "" || host == "0.0.0.0" || host == "::" {
			host = "127.0.0.1"
		}
		address = net.JoinHostPort(host, port)
		switch cmp.Or(protocols[name], name) {
		case "SSL":
			if image["listeners"] != "" && ownKey == nil {
				secure, ownKey = address, kit.TLSProperties(image.ForListener(name))
				ownKey.CA, ownKey.SkipVerify = "", true // the address is the node's own, and the command sends no secret
			}
			fallthrough
		case "SASL_SSL", "SASL_PLAINTEXT":
			secure = cmp.Or(secure, address)
		default:
			return address, nil
		}
	}
	return cmp.Or(secure, env.Get("GREGOR_BOOTSTRAP"), env.Defaults.Bootstrap), ownKey
}
