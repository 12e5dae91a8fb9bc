package child

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"
)

// Link connects a child and its parent. Either side can open any number of connections to the other. A connection is a
// pair of sockets, one of which travels over the link, so no other process can connect, and no file is left behind.
type Link struct {
	conn   *net.UnixConn
	closed context.Context // canceled when the other side has gone
	close  context.CancelFunc
}

func newLink(conn *net.UnixConn) *Link {
	l := &Link{conn: conn}
	l.closed, l.close = context.WithCancel(context.Background())
	return l
}

// openTimeout ends the wait for a side that has dropped a socket, because it had too many open files.
const openTimeout = time.Minute

// Open returns a new connection. The other side learns its kind.
func (l *Link) Open(ctx context.Context, kind byte) (*net.UnixConn, error) {
	own, other, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer other.Close() // only after the answer: macOS may destroy a socket that exists nowhere but in a message
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	gone, canceled := context.AfterFunc(l.closed, func() { own.Close() }), context.AfterFunc(ctx, func() { own.Close() })
	if err = SendSocket(l.conn, kind, other); err == nil {
		_, err = own.Read(make([]byte, 1))
	}
	gone()
	canceled()
	if err != nil {
		own.Close()
		return nil, fmt.Errorf("open a connection between the node and its connector process: %w", err)
	}
	return own, nil
}

// serve calls handle on a new goroutine for each connection that the other side opens, and closes the connection
// afterwards. It returns when the other side has gone.
func (l *Link) serve(handle func(kind byte, conn *net.UnixConn)) {
	defer l.close()
	defer l.conn.Close()
	for {
		kind, socket, err := ReceiveSocket(l.conn)
		if errors.Is(err, errLostSocket) {
			continue
		} else if err != nil {
			return
		}
		conn, ok := socket.(*net.UnixConn)
		if !ok {
			continue
		}
		go func() {
			defer conn.Close()
			if _, err := conn.Write([]byte{kind}); err == nil {
				handle(kind, conn)
			}
		}()
	}
}

// socketPair returns two connected sockets. The second is meant for another process.
func socketPair() (*net.UnixConn, *os.File, error) {
	syscall.ForkLock.RLock() // so that no new process inherits the sockets
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	own, err := connOf(fds[0])
	if err != nil {
		_ = syscall.Close(fds[1])
		return nil, nil, err
	}
	return own.(*net.UnixConn), os.NewFile(uintptr(fds[1]), "socket"), nil
}

// connOf returns a connection for a socket, and closes the descriptor.
func connOf(fd int) (net.Conn, error) {
	file := os.NewFile(uintptr(fd), "socket")
	defer file.Close()
	return net.FileConn(file)
}

// SendSocket sends a byte, together with a copy of an open socket.
func SendSocket(to *net.UnixConn, b byte, socket syscall.Conn) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var sendErr error
	err = raw.Control(func(fd uintptr) { _, _, sendErr = to.WriteMsgUnix([]byte{b}, syscall.UnixRights(int(fd)), nil) })
	return errors.Join(err, sendErr)
}

var errLostSocket = errors.New("cannot receive a socket; the process may have too many open files")

// ReceiveSocket reads a byte. If SendSocket has sent it, the socket is returned too.
func ReceiveSocket(from *net.UnixConn) (b byte, socket net.Conn, err error) {
	one, control := make([]byte, 1), make([]byte, syscall.CmsgSpace(4))
	n, size, flags, _, err := from.ReadMsgUnix(one, control)
	switch {
	case err != nil:
		return 0, nil, err
	case n == 0:
		return 0, nil, net.ErrClosed
	case flags&syscall.MSG_CTRUNC != 0:
		return 0, nil, errLostSocket
	case size == 0:
		return one[0], nil, nil
	}
	messages, err := syscall.ParseSocketControlMessage(control[:size])
	if err != nil || len(messages) != 1 {
		return 0, nil, errLostSocket
	}
	fds, err := syscall.ParseUnixRights(&messages[0])
	if err != nil || len(fds) != 1 {
		return 0, nil, errLostSocket
	}
	if socket, err = connOf(fds[0]); err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errLostSocket, err)
	}
	return one[0], socket, nil
}
