package sources

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/gregorhq/gregor/internal/security/awskeys"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// settings are a link's settings, with the content of their files.
type settings struct {
	login           sasl.Mechanism // nil without SASL
	awsKeys         awskeys.Logins
	tls             *tls.Config
	mechanism, user string
	secrets         []string
}

func (s *source) load() (*settings, error) {
	c, secrets, err := kit.LinkProperties(s.spec.Settings, s.files)
	if err != nil {
		return nil, err
	}
	loaded := &settings{secrets: secrets}
	if c.TLS != nil {
		if loaded.tls, err = c.TLS.Config(); err != nil {
			return nil, err
		}
	}
	if c.SASL != nil {
		loaded.mechanism, loaded.user = c.SASL.Mechanism, c.SASL.User
		c.UseAWSKeys(&loaded.awsKeys)
		loaded.login, err = c.SASL.Login()
	}
	return loaded, err
}

func seeds(list string) ([]string, error) {
	addresses := kit.SplitAddresses(list)
	if len(addresses) == 0 || len(addresses) > 100 {
		return nil, errors.New("the source needs from 1 to 100 addresses: use HOST:PORT, separated by commas")
	}
	for _, address := range addresses {
		host, port, _ := net.SplitHostPort(address) // both are empty after an error
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" {
			return nil, fmt.Errorf("invalid address %.100q of the source: use HOST:PORT", address)
		}
	}
	return addresses, nil
}
