package pgport

import (
	"context"
	"net"
	"os"
	"syscall"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/internal/connect/child"
)

// OnlyTicket returns that of a port with one user.
func OnlyTicket(p *Port) (ticket string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ticket = range p.tickets {
		break
	}
	return ticket
}

// DialWith asks for a connection to the broker, as the child does.
func DialWith(ctx context.Context, p *Port, ticket string) error {
	sockets, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	var ends [2]*net.UnixConn
	for i, socket := range sockets {
		file := os.NewFile(uintptr(socket), "socket")
		conn, err := net.FileConn(file)
		if file.Close(); err != nil {
			return err
		}
		ends[i] = conn.(*net.UnixConn)
	}
	defer ends[1].Close()
	go func() {
		defer ends[0].Close()
		p.answer(ctx, questionKind, ends[0])
	}()
	if err := child.NewLines(ends[1]).Send(question{Ticket: ticket, Broker: p.Broker}); err != nil {
		return err
	}
	broker, err := child.Take(ends[1])
	if err == nil {
		broker.Close()
	}
	return err
}

type between struct {
	net.Conn
	from, to net.Addr
}

func (c between) RemoteAddr() net.Addr { return c.from }
func (c between) LocalAddr() net.Addr  { return c.to }

// LogIn lets a client into a port without a login.
func LogIn(isClosed bool, from, to net.Addr) error {
	v := &visitor{Door: &Door{OwnMachineOnly: isClosed, Ready: func() bool { return true }}, conn: between{from: from, to: to}}
	return v.logIn(&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30})
}
