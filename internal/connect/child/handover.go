package child

// A child has no keys, so its parent makes its connections. A plain one is handed over, and its bytes do not pass through the parent.

import (
	"context"
	"errors"
	"io"
	"net"
	"time"
)

// The first byte of a handover.
const (
	handedSocket  = 's' // the socket comes with this byte
	handedForward = 'f' // the parent forwards the connection's bytes
	handedError   = 'e' // the text of the error follows
)

// Hand gives a connection to the child at the other end of conn. It returns when the child closes conn, or a forwarded connection ends.
func Hand(conn *net.UnixConn, given net.Conn) {
	if plain, ok := given.(*net.TCPConn); ok {
		if SendSocket(conn, handedSocket, plain) == nil {
			_, _ = conn.Read(make([]byte, 1))
		}
		return
	}
	if _, err := conn.Write([]byte{handedForward}); err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(conn, given)
		conn.Close()
	}()
	_, _ = io.Copy(given, conn)
}

// Take returns the connection that Hand gives. That is conn itself if the parent forwards it.
func Take(conn *net.UnixConn) (net.Conn, error) {
	answer, socket, err := ReceiveSocket(conn)
	switch {
	case err != nil || socket != nil:
		return socket, err
	case answer == handedForward:
		return conn, nil
	}
	text, _ := io.ReadAll(conn)
	return nil, errors.New(string(text))
}

// dialTimeout limits how long a child waits for its parent to connect it to a broker.
const dialTimeout = 30 * time.Second

// Dial opens a connection of some kind, and sends a request as a line. The parent must then call AnswerDial.
func (l *Link) Dial(ctx context.Context, kind byte, request any) (broker net.Conn, err error) {
	defer func() {
		if err != nil { // Kafka clients recognize this type, and try another broker
			err = &net.OpError{Op: "dial", Net: "tcp", Err: err}
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := l.Open(ctx, kind)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err = NewLines(conn).Send(request); err == nil {
		broker, err = Take(conn)
	}
	if broker != net.Conn(conn) {
		conn.Close()
	}
	return broker, err
}

// AnswerDial connects a child to a broker. A forwarded connection ends with the context.
func AnswerDial(ctx context.Context, conn *net.UnixConn, dial func(context.Context, string, string) (net.Conn, error), address string) {
	broker, err := dial(ctx, "tcp", address)
	if err != nil {
		_, _ = io.WriteString(conn, string(handedError)+err.Error())
		return
	}
	defer broker.Close()
	defer context.AfterFunc(ctx, func() { broker.Close() })()
	Hand(conn, broker)
}
