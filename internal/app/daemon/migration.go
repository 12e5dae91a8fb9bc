package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// An open cluster is one that requires no logins. It is secured in three steps, throughout which every node stays
// reachable by clients and other nodes:
//
//  1. PrepareSecrets creates a node's secrets next to its data while the node is running.
//  2. The node finds the secrets when it restarts. From then on, each of its ports accepts two kinds of connections:
//     authenticated TLS connections, and plaintext ones from clients and nodes that do not use TLS yet.
//  3. Setting the loginRequired config shuts off plaintext connections on all nodes.
//
// Each kind of connection has its own listener name, so that a client is only given the addresses of nodes that it can
// connect to.

const (
	// preparedSuffix is appended to the secrets directory's name until the node restarts, because commands on this
	// machine must not use the secrets before then.
	preparedSuffix = ".new"
	// openFile is a marker file in the secrets directory of a node whose cluster started out open. It contains
	// closedMark once logins are required. Even then, the node accepts its old configuration, which specifies the
	// PLAINTEXT protocol.
	openFile   = "open"
	closedMark = "closed\n"

	loginRequired = "login.required"
)

// PrepareSecrets creates secrets for the node whose data directory is dir, so that the node becomes secure when it
// restarts. The node must belong to the cluster with the given id. The invitation comes from a node that has already
// restarted, and is empty for the first node. PrepareSecrets returns the admin password and whether the secrets already
// existed.
func PrepareSecrets(ctx context.Context, dir, cluster, invitation string, logger *slog.Logger) (password string, existed bool, err error) {
	c := Config{FS: vfs.OS(false), Dir: dir, Secrets: filepath.Join(dir, secretsName), Static: config.Static{"join": invitation}}
	own, ok, err := storage.ReadMeta(c.FS, path.Join(dir, "logs"))
	if err != nil {
		return "", false, err
	} else if !ok {
		return "", false, fmt.Errorf("there is no node in %s: run this command on a node's machine, with the same --data-dir", dir)
	}
	if own.ClusterID != cluster {
		return "", false, fmt.Errorf("the node in %s belongs to cluster %s, but this command is connected to cluster %s: use --data-dir and --bootstrap for the same node", dir, own.ClusterID, cluster)
	}
	for _, found := range []string{c.Secrets, c.Secrets + preparedSuffix} {
		if exists(found) {
			s, err := openSecrets(found)
			if err != nil {
				return "", true, err
			}
			password, err = s.adminPassword()
			return password, true, err
		}
	}
	c.Secrets += preparedSuffix
	// When the node restarts, it updates the address in the admin settings and adds host names to its certificate.
	d := &Daemon{logger: logger, addresses: []net.Addr{&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}}, hosts: []string{"localhost"}}
	if invitation == "" {
		err = d.createSecrets(c, auth.NodeIdentity{Cluster: own.ClusterID, Node: own.NodeID}, openFile)
	} else if c.invitation, err = takeInvitation(c.Static); err == nil && c.invitation == nil {
		err = errors.New("the invitation is incomplete: copy the whole text")
	} else if err == nil {
		err = d.redeem(ctx, c, nil, openFile)
	}
	if err != nil {
		return "", false, err
	}
	password, err = d.secrets.adminPassword()
	return password, false, err
}

// DiscardSecrets undoes PrepareSecrets, unless the node has restarted.
func DiscardSecrets(dir string) error {
	return os.RemoveAll(filepath.Join(dir, secretsName+preparedSuffix))
}

// adoptSecrets moves the secrets created by PrepareSecrets into place. It reports whether this node's cluster started
// out open, and whether clients may still connect without logging in.
func adoptSecrets(dir string) (wasOpen, open bool, err error) {
	if prepared := dir + preparedSuffix; exists(prepared) && !exists(dir) {
		if err := errors.Join(os.Rename(prepared, dir), vfs.OS(false).SyncDir(filepath.Dir(dir))); err != nil {
			return false, false, err
		}
	}
	mark, err := os.ReadFile(filepath.Join(dir, openFile))
	if errors.Is(err, os.ErrNotExist) {
		return false, false, nil
	}
	return true, string(mark) != closedMark, err
}

// secureAddresses changes the protocol of addresses from PLAINTEXT to SASL_SSL, for a node whose configuration predates
// its secrets.
func secureAddresses(static config.Static) {
	for _, key := range []string{"listeners", "advertised.listeners"} {
		addresses := config.SplitList(static[key])
		for i, text := range addresses {
			if name, address, named := strings.Cut(text, "://"); named && strings.EqualFold(strings.TrimSpace(name), protocolPlaintext) {
				addresses[i] = protocolSASLSSL + "://" + address
			}
		}
		if len(addresses) > 0 {
			static[key] = strings.Join(addresses, ",")
		}
	}
	if strings.EqualFold(static["inter.broker.listener.name"], protocolPlaintext) {
		delete(static, "inter.broker.listener.name")
	}
}

// openEndpoints returns a plaintext copy of each secure endpoint. Clients and nodes that connect without TLS use these
// copies for as long as the node accepts plaintext connections.
func openEndpoints(secure []metadata.Endpoint) []metadata.Endpoint {
	var all []metadata.Endpoint
	for _, e := range secure {
		e.Listener, e.Protocol = protocolPlaintext, protocolIDs[protocolPlaintext]
		all = append(all, e)
	}
	return all
}

// closeInterval is how often a node checks whether logins have become mandatory.
const closeInterval = time.Second

// awaitLoginRequired waits until the loginRequired config is set, then closes all unauthenticated connections.
func (d *Daemon) awaitLoginRequired() {
	ticker := time.NewTicker(closeInterval)
	defer ticker.Stop()
	for {
		value, _ := d.node.API.Image().Config(metadata.BrokerResource, "", loginRequired)
		switch required := value == "true"; {
		case required && d.open.Load():
			if err := writeSecret(filepath.Join(d.secrets.dir, openFile), []byte(closedMark)); err != nil {
				d.logger.Error("cannot persist the login requirement; the node will briefly accept clients without a login after its next start", "error", err)
			}
			d.open.Store(false)
			d.server.CloseConnections(protocolPlaintext)
			d.logger.Info("all clients must now log in")
		case required:
			d.server.CloseConnections(protocolPlaintext) // again, for connections accepted during the first call
			return
		}
		select {
		case <-d.closing:
			return
		case <-ticker.C:
		}
	}
}

// splitListener is one of the two listeners that share a port, one for TLS and one for plaintext connections.
type splitListener struct {
	*sharedPort
	accepted chan accepted
}

type sharedPort struct {
	net.Listener
	once sync.Once
	done chan struct{} // closed by Close
}

func (s *sharedPort) Close() (err error) {
	s.once.Do(func() {
		err = s.Listener.Close()
		close(s.done)
	})
	return err
}

type accepted struct {
	conn net.Conn
	err  error
}

const (
	// firstByteTimeout is how long the port waits for a client's first byte. After that, the connection is treated as
	// plaintext, because a TLS client sends its first message immediately.
	firstByteTimeout = 5 * time.Second
	// maxUndecided limits the number of connections that have not sent anything yet. At the limit, the oldest
	// connection is immediately treated as plaintext, so that silent clients cannot lock out other clients.
	maxUndecided = 1024
	// maxWaiting limits the number of connections waiting to start a TLS handshake. Beyond that, new connections are
	// closed.
	maxWaiting = 1024
)

// undecided holds the connections that have not sent anything yet, oldest first.
type undecided struct {
	mu    sync.Mutex
	conns []*net.TCPConn
}

func (u *undecided) add(conn *net.TCPConn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.conns) >= maxUndecided {
		_ = u.conns[0].SetReadDeadline(time.Now())
		u.conns = slices.Delete(u.conns, 0, 1)
	}
	_ = conn.SetReadDeadline(time.Now().Add(firstByteTimeout))
	u.conns = append(u.conns, conn)
}

// remove removes conn from the list and clears its read deadline.
func (u *undecided) remove(conn *net.TCPConn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.Index(u.conns, conn); i >= 0 {
		u.conns = slices.Delete(u.conns, i, i+1)
	}
	_ = conn.SetReadDeadline(time.Time{})
}

// split returns the two listeners for a port. open reports whether plaintext connections are accepted.
func split(port net.Listener, open func() bool) (secure, plain net.Listener) {
	shared := &sharedPort{Listener: port, done: make(chan struct{})}
	s, p := &splitListener{shared, make(chan accepted, maxWaiting)}, &splitListener{shared, make(chan accepted)}
	var waiting undecided
	go func() {
		for {
			conn, err := port.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil {
				s.pass(accepted{nil, err})
				time.Sleep(time.Second) // back off, as the server does after an accept error
				continue
			}
			if !open() {
				s.pass(accepted{conn, nil})
				continue
			}
			client := conn.(*net.TCPConn)
			waiting.add(client)
			go func() {
				secure := beginsTLS(client)
				waiting.remove(client)
				if secure || !open() {
					s.offer(conn)
				} else {
					p.pass(accepted{conn, nil})
				}
			}()
		}
	}()
	return s, p
}

func (l *splitListener) pass(a accepted) {
	select {
	case l.accepted <- a:
	case <-l.done:
		if a.conn != nil {
			_ = a.conn.Close()
		}
	}
}

// offer is like pass, but closes the connection if maxWaiting connections are already waiting.
func (l *splitListener) offer(conn net.Conn) {
	select {
	case l.accepted <- accepted{conn, nil}:
	default:
		_ = conn.Close()
	}
}

func (l *splitListener) Accept() (net.Conn, error) {
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.done:
	}
	for {
		select {
		case a := <-l.accepted:
			if a.conn != nil {
				_ = a.conn.Close()
			}
		default:
			return nil, net.ErrClosed
		}
	}
}

// beginsTLS waits for a client's first byte, up to the read deadline, and reports whether it starts a TLS handshake. It
// only peeks at the byte, so a plaintext connection remains a bare TCP connection, which is faster.
func beginsTLS(conn *net.TCPConn) bool {
	const handshake = 0x16
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	var first [1]byte
	_ = raw.Read(func(fd uintptr) bool {
		_, _, err = syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK)
		return err != syscall.EAGAIN && err != syscall.EINTR
	})
	return first[0] == handshake
}
