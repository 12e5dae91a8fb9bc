package host_test

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// A script logs in as soon as /readyz succeeds.
func TestSecureNodeIsReadyOnlyWithItsAdmin(t *testing.T) {
	t.Parallel()
	c := apptest.Secure(t, "")
	adminMissing := make(chan bool, 1)
	c.Attach = func(h *host.Host) (host.Hooks, error) {
		go func() {
			for !h.Ready() && t.Context().Err() == nil {
				time.Sleep(100 * time.Microsecond)
			}
			adminMissing <- setup.Exists(filepath.Join(c.Secrets, "admin.new"))
		}()
		return host.Hooks{}, nil
	}
	h, err := host.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if <-adminMissing {
		t.Error("the node was ready before it had created the admin")
	}
}

func TestSecureNodeStaysSecure(t *testing.T) {
	t.Parallel()
	c := apptest.Secure(t, "")
	for range 2 {
		d := apptest.Start(t, c)
		address := d.Addresses()[0].String() // the address changes with each start
		if err := apptest.Ping(t, address, apptest.AsAdmin(t, d)...); err != nil {
			t.Error(err)
		}
		if err := apptest.Ping(t, address); err == nil {
			t.Error("the node accepted a client without TLS")
		}
		if err := apptest.Ping(t, address, kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true})); err == nil {
			t.Error("the node accepted a client that did not log in")
		}
		if err := d.Close(); err != nil {
			t.Error(err)
		}
		c.Secure = false
	}
	for _, change := range []struct {
		key, value, want string
	}{
		{"listeners", "PLAINTEXT://127.0.0.1:0", "the cluster is secure"}, {"listeners", "SSL://127.0.0.1:0", "the cluster is secure"},
		{"ssl.keystore.location", "a.pem", "remove the setting"}, {"listener.name.sasl_ssl.ssl.client.auth", "required", "remove the setting"},
	} {
		changed := c
		changed.Static = config.Static{"listeners": "127.0.0.1:0", change.key: change.value}
		if _, err := host.Start(t.Context(), changed); err == nil || !strings.Contains(err.Error(), change.want) {
			t.Errorf("%s=%s: %v", change.key, change.value, err)
		}
	}
	if err := os.Chmod(filepath.Join(c.Secrets, pki.AuthorityKeyFile), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := host.Start(t.Context(), c); err == nil || !strings.Contains(err.Error(), "chmod") {
		t.Errorf("start with a key file that other users can read: %v", err)
	}
	if err := os.RemoveAll(c.Secrets); err != nil {
		t.Fatal(err)
	}
	c.Secure = false
	if _, err := host.Start(t.Context(), c); err == nil || !strings.Contains(err.Error(), "restore that directory") {
		t.Errorf("a node without its keys: %v", err)
	}
}

func TestOpenClusterDoesNotBecomeSecureByFlag(t *testing.T) {
	t.Parallel()
	c := apptest.Secure(t, "")
	c.Secure = false
	if err := apptest.Start(t, c).Close(); err != nil {
		t.Error(err)
	}
	c.Secure = true
	if _, err := host.Start(t.Context(), c); err == nil || !strings.Contains(err.Error(), "gregor cluster secure") {
		t.Errorf("got %v", err)
	}
}

func TestSecureClusterRefusesInsecure(t *testing.T) {
	t.Parallel()
	c := apptest.Secure(t, "")
	c.Insecure = true
	if _, err := host.Start(t.Context(), c); err == nil || !strings.Contains(err.Error(), "remove --insecure") {
		t.Errorf("got %v", err)
	}
}

func TestSecureNodeRenewsItsCertificate(t *testing.T) {
	t.Parallel()
	d := apptest.Start(t, apptest.Secure(t, ""))
	identity := d.TLS[setup.SASLSSL]
	first := identity.Current.Load().Certificates[0].Leaf
	for _, c := range []struct {
		after   time.Duration
		renewed bool
	}{{pki.NodeLifetime - pki.RenewBefore - time.Hour, false}, {pki.NodeLifetime - pki.RenewBefore + time.Hour, true}} {
		if err := d.Keys.Secrets.Renew(d.Keys.Hosts, time.Now().Add(c.after)); err != nil {
			t.Fatal(err)
		}
		identity.Check(time.Now(), d.Config.Logger)
		leaf := identity.Current.Load().Certificates[0].Leaf
		if renewed := !leaf.Equal(first); renewed != c.renewed {
			t.Errorf("after %v: got renewed=%v", c.after, renewed)
		}
		if err := apptest.Ping(t, d.Addresses()[0].String(), apptest.AsAdmin(t, d)...); err != nil {
			t.Error(err)
		}
	}
}

func TestInvitations(t *testing.T) {
	t.Parallel()
	first, other := apptest.Start(t, apptest.Secure(t, "")), apptest.Start(t, apptest.Secure(t, ""))
	address := first.Addresses()[0].String()
	invite := func(d *daemon.Daemon) string {
		text, err := host.Invite(d.Keys.Secrets.Dir, []string{address})
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	s, valid := first.Keys.Secrets, invite(first)
	expired := s.Trust().Issuer.Invite(7, time.Now().Add(-time.Second))
	for _, c := range []struct{ name, join, want string }{
		{"valid", valid, ""}, {"used", valid, "has been used"}, {"another one", invite(first), ""},
		{"from another cluster", invite(other), "does not belong to the cluster that issued the invitation"},
		{"expired", expired.String() + "@" + address, "has expired"}, {"incomplete", valid[:20], "copy the whole text"},
	} {
		d, err := host.Start(t.Context(), apptest.Secure(t, c.join))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
		if err == nil {
			t.Cleanup(func() { _ = d.Close() })
		}
	}
}

// TestInvitationAdmitsOneMachine lets two machines use an invitation before either of them has registered.
func TestInvitationAdmitsOneMachine(t *testing.T) {
	t.Parallel()
	first := apptest.Start(t, apptest.Secure(t, ""))
	invitation, err := host.Invite(first.Keys.Secrets.Dir, []string{first.Addresses()[0].String()})
	if err != nil {
		t.Fatal(err)
	}
	one, other := apptest.Secure(t, invitation), apptest.Secure(t, invitation)
	for range 2 { // the machine may have crashed before saving its secrets
		if err := host.Redeem(t.Context(), one); err != nil {
			t.Errorf("first machine: %v", err)
		}
	}
	if err := host.Redeem(t.Context(), other); err == nil || !strings.Contains(err.Error(), "has been used") {
		t.Errorf("second machine: %v", err)
	}
	if err := host.Revoke(t.Context(), invitation); err == nil || !strings.Contains(err.Error(), "has been used") {
		t.Errorf("revoke after use: %v", err)
	}
}

func TestRevokedInvitation(t *testing.T) {
	t.Parallel()
	first := apptest.Start(t, apptest.Secure(t, ""))
	invitation, err := host.Invite(first.Keys.Secrets.Dir, []string{first.Addresses()[0].String()})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := host.Revoke(t.Context(), invitation); err != nil {
			t.Fatal(err)
		}
	}
	if d, err := host.Start(t.Context(), apptest.Secure(t, invitation)); err == nil || !strings.Contains(err.Error(), "was revoked") {
		t.Errorf("joined with a revoked invitation: %v, %v", d, err)
	}
}

// TestNewNodesMayOnlyJoin connects directly with an invitation's client certificate.
func TestNewNodesMayOnlyJoin(t *testing.T) {
	t.Parallel()
	d := apptest.Start(t, apptest.Secure(t, ""))
	invitation := func(lifetime time.Duration) auth.Invitation {
		return d.Keys.Secrets.Trust().Issuer.Invite(7, time.Now().Add(lifetime))
	}
	valid, expired := invitation(time.Hour), invitation(-time.Second)
	for _, c := range []struct {
		name       string
		invitation auth.Invitation
		request    kmsg.Request
		answered   bool
	}{
		{"join", valid, &wire.JoinClusterRequest{Node: -1, RaftID: 7}, true},
		{"expired", expired, &wire.JoinClusterRequest{Node: -1, RaftID: 7}, false},
		{"describe the cluster", valid, kmsg.NewPtrDescribeClusterRequest(), false},
		{"use an inter-node API", valid, kmsg.NewPtrBrokerHeartbeatRequest(), false},
	} {
		own, err := c.invitation.Certificate()
		if err != nil {
			t.Fatal(err)
		}
		network := peer.New("test")
		defer network.Close()
		network.Secure = func(_ peer.Address, conn net.Conn) (net.Conn, error) {
			return tls.Client(conn, &tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil }}), nil
		}
		answered := make(chan bool, 1)
		network.Call(peer.Address{Host: "127.0.0.1", Port: uint16(d.Addresses()[0].(*net.TCPAddr).Port)}, peer.Control, c.request, func(r kmsg.Response, err error) {
			if joined, ok := r.(*wire.JoinClusterResponse); ok && len(joined.Secrets) > 0 {
				t.Errorf("%s: received secrets without a certificate request", c.name)
			}
			answered <- err == nil
		})
		if got := <-answered; got != c.answered {
			t.Errorf("%s: answered: %v", c.name, got)
		}
	}
}

// TestUnfinishedJoin starts a node that was killed after receiving its secrets. It must not create its own cluster.
func TestUnfinishedJoin(t *testing.T) {
	t.Parallel()
	first := apptest.Start(t, apptest.Secure(t, ""))
	invitation, err := host.Invite(first.Keys.Secrets.Dir, []string{first.Addresses()[0].String()})
	if err != nil {
		t.Fatal(err)
	}
	c := apptest.Secure(t, invitation)
	d := apptest.Start(t, c)
	_ = d.Close()
	c.FS, c.Static = vfs.NewMemory(), config.Static{"listeners": "127.0.0.1:0"}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := host.Start(ctx, c); err == nil || !strings.Contains(err.Error(), "--join INVITATION") {
		t.Errorf("got %v", err)
	}
}
