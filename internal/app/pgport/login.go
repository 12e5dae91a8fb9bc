package pgport

// This file has the start of a connection: TLS, and the login. The password is asked for only inside TLS, and is checked like one on the
// HTTP port. SCRAM would not do: PostgreSQL's clients normalize a password before they hash it, and Kafka's stored credentials do not.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/sql/pgwire"
)

// Door says who may use a port.
type Door struct {
	Server *server.Server
	API    *api.API
	Guard  *host.Guard // nil if the port requires no login
	// OwnMachineOnly closes a port without a login to other machines.
	OwnMachineOnly bool
	Ready          func() bool
}

// maxLoginBytes leaves room for a token with many groups.
const maxLoginBytes = 64 << 10

// refusal is an error that the client is told.
type refusal struct{ code, message, hint string }

func (r *refusal) Error() string { return r.message }

var (
	errStarting = &refusal{"57P03", "the node is starting", "try again"}
	errNeedsTLS = &refusal{"28000", "this port requires TLS and a login", "connect with sslmode=verify-full, a user and a password"}
	errIsRemote = &refusal{"28000", "this port has no authentication, so it answers only the node's own machine",
		"give the node a listener with TLS and authentication, or start it with --insecure"}
	errIsNode   = &refusal{"28000", "a node's certificate cannot log in here", "log in as a user"}
	errPassword = &refusal{"28P01", "password authentication failed: " + auth.ErrCredentials.Error(), ""}
	errCrowded  = &refusal{"53300", fmt.Sprintf("sorry, too many clients already: a node serves %d", pgwire.MaxConnections),
		"make the clients' pools smaller, or connect some to other nodes"}
)

// visitor is a connection that has no session yet.
type visitor struct {
	*Door
	socket  *net.TCPConn
	conn    net.Conn // the socket, or the TLS on it
	backend *pgproto3.Backend
	attempt *server.Attempt
	peer    server.Peer
	// isValid reports whether its login still holds.
	isValid func() bool
}

// newVisitor waits while too many others have not logged in.
func (d *Door) newVisitor(socket *net.TCPConn) *visitor {
	v := &visitor{Door: d, socket: socket, attempt: d.Server.NewAttempt("POSTGRES", socket), isValid: func() bool { return true }}
	v.peer = v.attempt.Peer()
	v.use(socket)
	return v
}

func (v *visitor) use(conn net.Conn) {
	v.conn, v.backend = conn, pgproto3.NewBackend(byteByByte{conn}, conn)
	v.backend.SetMaxBodyLen(maxLoginBytes)
}

// byteByByte keeps pgproto3 from reading ahead, since what follows a message may be for TLS, or for the child.
type byteByByte struct{ io.Reader }

func (r byteByByte) Read(b []byte) (int, error) { return r.Reader.Read(b[:min(len(b), 1)]) }

// negotiate returns a *pgproto3.StartupMessage or a *pgproto3.CancelRequest.
func (v *visitor) negotiate() (pgproto3.FrontendMessage, error) {
	for range 3 { // a client may ask for each kind of encryption once
		message, err := v.backend.ReceiveStartupMessage()
		_, wantsTLS := message.(*pgproto3.SSLRequest)
		_, wantsKerberos := message.(*pgproto3.GSSEncRequest)
		switch {
		case err != nil:
		case wantsTLS && v.Guard != nil && !v.peer.TLS:
			err = v.startTLS()
		case wantsTLS, wantsKerberos:
			_, err = v.conn.Write([]byte{'N'})
		default:
			return message, nil
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, errors.New("the client keeps asking for encryption")
}

func (v *visitor) startTLS() (err error) {
	if _, err := v.conn.Write([]byte{'S'}); err != nil {
		return err
	}
	secure := v.Guard.Identity.Server(v.socket)
	v.use(secure)
	v.peer.Type, v.peer.User, err = secure.Authenticate()
	v.peer.TLS = true
	return err
}

// logIn sets the peer's user, unless the port requires no login.
func (v *visitor) logIn(startup *pgproto3.StartupMessage) error {
	if err := v.agreeOnVersion(startup); err != nil {
		return err
	}
	switch {
	case !v.Ready():
		return errStarting
	case v.Guard == nil && v.OwnMachineOnly && !v.isFromOwnMachine():
		return errIsRemote
	case v.Guard == nil:
	case !v.peer.TLS && !v.Guard.Open():
		return errNeedsTLS
	case !v.peer.TLS: // until the cluster has been secured
		v.isValid = v.Guard.Open
	case v.peer.Type == auth.NodeType:
		return errIsNode
	case v.Guard.SASL && v.peer.Type == "":
		return v.askForPassword(startup.Parameters["user"])
	}
	return nil
}

// agreeOnVersion tells a newer client that it gets the protocol 3.0, without extensions.
func (v *visitor) agreeOnVersion(startup *pgproto3.StartupMessage) error {
	var extensions []string
	for name := range startup.Parameters {
		if strings.HasPrefix(name, "_pq_.") {
			extensions = append(extensions, name)
		}
	}
	if startup.ProtocolVersion == pgproto3.ProtocolVersion30 && extensions == nil {
		return nil
	}
	slices.Sort(extensions)
	v.backend.Send(&pgproto3.NegotiateProtocolVersion{NewestMinorProtocol: pgproto3.ProtocolVersion30, UnrecognizedOptions: extensions})
	return v.backend.Flush()
}

// isFromOwnMachine also looks at the address that the client has connected to, because a service mesh delivers other machines'
// connections from a loopback address.
func (v *visitor) isFromOwnMachine() bool {
	return v.conn.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() && v.conn.LocalAddr().(*net.TCPAddr).IP.IsLoopback()
}

func (v *visitor) askForPassword(user string) error {
	v.backend.Send(&pgproto3.AuthenticationCleartextPassword{})
	if err := v.backend.Flush(); err != nil {
		return err
	}
	message, err := v.backend.Receive()
	given, isPassword := message.(*pgproto3.PasswordMessage)
	if !isPassword {
		return cmp.Or(err, io.EOF) // as psql does before it asks its user
	}
	if isToken := strings.HasPrefix(given.Password, "eyJ") && strings.Count(given.Password, ".") == 2; isToken && v.Guard.Issuers != nil {
		err = v.checkToken(given.Password)
	} else {
		err = v.checkPassword(user, given.Password)
	}
	if errors.Is(err, server.ErrNotReady) {
		return errStarting
	} else if err != nil {
		return wrongLogin{err}
	}
	return nil
}

// wrongLogin has a cause that only the node's log may show.
type wrongLogin struct{ error }

func (v *visitor) checkPassword(user, password string) error {
	login := v.API.NewLogin(v.peer, &api.LoginOptions{CheckPassword: v.Guard.CheckPassword})
	v.peer.User, v.isValid = user, func() bool { return !login.Revoked() }
	return login.Password(user, password)
}

// checkToken takes the user from the token, whatever name the client has given.
func (v *visitor) checkToken(token string) error {
	bearer, err := v.Guard.Issuers.Check(token)
	if err != nil {
		v.API.NewLogin(v.peer, nil).RejectToken(err)
		return err
	}
	v.peer.User, v.peer.Groups = bearer.User, string(bearer.Groups)
	v.isValid = func() bool { return time.Now().Before(bearer.End) }
	return nil
}

// turnAway tells the client why, unless that is of no use to it.
func (v *visitor) turnAway(err error) {
	refused, isForClient := errors.AsType[*refusal](err)
	wrong, isWrongLogin := errors.AsType[wrongLogin](err)
	switch {
	case isForClient:
		v.tell(refused)
	case isWrongLogin:
		v.attempt.Fail(wrong.error)
		v.attempt.Refuse(func() { v.tell(errPassword) })
	case !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, net.ErrClosed):
		v.attempt.Fail(err)
	}
}

func (v *visitor) tell(r *refusal) {
	v.backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", SeverityUnlocalized: "FATAL", Code: r.code, Message: r.message, Hint: r.hint})
	_ = v.backend.Flush() // the connection ends anyway
}

// client returns the user that has logged in.
func (v *visitor) client() console.Client {
	c := console.Client{Principal: auth.Anonymous, Address: v.peer.RemoteHost, Groups: auth.Groups(v.peer.Groups)}
	if v.peer.User != "" {
		c.Principal = auth.Principal{Type: cmp.Or(v.peer.Type, auth.Anonymous.Type), Name: v.peer.User}
	}
	return c
}
