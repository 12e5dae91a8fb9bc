package api

const kerberosMechanism = "GSSAPI"

// KerberosStep handles a client's next message. It returns a user when the login is complete.
type KerberosStep func(token []byte) (response []byte, user string, err error)

// TakesTickets implements server.TicketLogin.
func (l *Login) TakesTickets() bool { return l.options.BeginKerberos != nil }

// isBareTicket reports whether a client begins with a ticket in the place of SaslHandshake, as before KIP-43.
func (l *Login) isBareTicket(frame []byte) bool {
	const tokenTag = 0x60
	return l.TakesTickets() && l.mechanism == "" && len(frame) > 0 && frame[0] == tokenTag
}

func (l *Login) ticket(token []byte) (response []byte, err error) {
	if l.kerberos == nil {
		l.kerberos = l.options.BeginKerberos()
	}
	var user string
	l.options.CheckPassword(func() { response, user, err = l.kerberos(token) })
	if err != nil || user == "" {
		return response, err
	}
	l.kerberos = nil
	return nil, l.succeed(claim{user: user})
}
