package kit

import (
	"cmp"
	"errors"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/kerberos"
)

// JAASPath returns the file that an option of the login module for Kerberos names.
func JAASPath(value string) string {
	return strings.TrimPrefix(strings.TrimPrefix(value, "FILE:"), "file:")
}

// usesKerberos allows for Java's default mechanism.
func usesKerberos(mechanism string, m config.LoginModule) bool {
	return strings.EqualFold(mechanism, kerberos.Mechanism) || mechanism == "" && m.Is(config.KerberosModule)
}

// kerberosLogin has at most one file. A keytab wins, because it does not expire.
func kerberosLogin(m config.LoginModule) kerberos.Login {
	l := kerberos.Login{Service: m.Options["serviceName"], Principal: m.Options["principal"]}
	if strings.EqualFold(m.Options["useKeyTab"], "true") {
		l.Keytab = JAASPath(m.Options["keyTab"])
	}
	if l.Keytab == "" {
		l.TicketCache = JAASPath(m.Options["ticketCache"])
	}
	return l
}

func kerberosProperties(keys map[string]string, m config.LoginModule) (*SASL, error) {
	l := kerberosLogin(m)
	l.Service = cmp.Or(strings.TrimSpace(keys[config.KerberosService]), l.Service)
	usesCache := l.Keytab == "" && strings.EqualFold(m.Options["useTicketCache"], "true")
	switch {
	case !m.Is(config.KerberosModule) || !usesCache && (l.Keytab == "" || l.Principal == ""):
		return nil, errors.New(`sasl.jaas.config: GSSAPI needs com.sun.security.auth.module.Krb5LoginModule required, with either ` +
			`useKeyTab=true keyTab="FILE" principal="NAME@REALM"; or useTicketCache=true;`)
	case l.Service == "":
		return nil, errors.New("GSSAPI needs " + config.KerberosService + ", which is usually kafka")
	}
	return &SASL{Mechanism: kerberos.Mechanism, Kerberos: &l}, nil
}

// KerberosFile returns the keytab or the ticket cache that a value of sasl.jaas.config names, or "".
func KerberosFile(jaas string) string {
	m, _ := loginModule(map[string]string{"sasl.jaas.config": jaas}) // an invalid one is never used
	l := kerberosLogin(m)
	return cmp.Or(l.Keytab, l.TicketCache)
}

// UseRealmsFile gives a login with Kerberos the krb5.conf of its node.
func (c Connection) UseRealmsFile(file string) {
	if c.SASL != nil && c.SASL.Kerberos != nil {
		c.SASL.Kerberos.RealmsFile = file
	}
}

// CheckOwnTickets is for settings that come from a client. It returns an error if they would use the tickets of this process's user.
func (c Connection) CheckOwnTickets() error {
	if c.SASL != nil && c.SASL.Kerberos != nil && c.SASL.Kerberos.Keytab == "" && c.SASL.Kerberos.TicketCache == "" {
		return errors.New("the node's own ticket cache is not allowed: give sasl.jaas.config a keyTab or a ticketCache in " + FilesSetting)
	}
	return nil
}
