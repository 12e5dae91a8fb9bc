package cli

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/awskeys"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
)

// msk puts TLS and a login with IAM before a broker. It accepts only the role's current session token.
type msk struct {
	net.Listener
	broker     net.Addr
	properties string
	session    atomic.Int64
	open       sync.Map // of net.Conn
}

func startMSK(t *testing.T, broker net.Addr) *msk {
	authority := pkitest.NewAuthority(t)
	own := []byte(authority.Issue(t, pkitest.CertificateFor("broker", time.Now().Add(time.Hour))))
	pair, err := tls.X509KeyPair(own, own)
	if err != nil {
		t.Fatal(err)
	}
	m := &msk{broker: broker}
	if m.Listener, err = tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	m.properties = "bootstrap.servers=" + m.Addr().String() + "\nsecurity.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM\n" +
		"sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required;\n" +
		"sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler\n" +
		"ssl.truststore.certificates=" + config.EscapeProperty(authority.PEM)
	m.offerRole(t)
	go func() {
		for c, err := m.Accept(); err == nil; c, err = m.Accept() {
			m.open.Store(c, true)
			go m.serve(c)
		}
	}()
	return m
}

// offerRole leaves the process one source of AWS keys, on loopback. They are always due for renewal.
func (m *msk) offerRole(t *testing.T) {
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"AccessKeyId":"KEY","SecretAccessKey":"secret","Token":"%d","Expiration":%q}`,
			m.session.Load(), time.Now().Format(time.RFC3339Nano))
	}))
	t.Cleanup(endpoint.Close)
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", endpoint.URL)
	t.Setenv("AWS_REGION", "eu-west-1")
}

func (m *msk) endSession() {
	m.session.Add(1)
	for c := range m.open.Range {
		c.(net.Conn).Close()
	}
}

func readSized(c net.Conn) []byte {
	var size uint32
	if binary.Read(c, binary.BigEndian, &size) != nil {
		return nil
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(c, frame); err != nil {
		return nil
	}
	return frame
}

func writeSized(c net.Conn, frame []byte) {
	_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)) // the next read fails too
}

func (m *msk) serve(client net.Conn) {
	defer client.Close()
	broker, err := net.Dial("tcp", m.broker.String())
	if err != nil {
		return
	}
	defer broker.Close()
	encoded := func(a net.Addr) []byte {
		return binary.BigEndian.AppendUint32([]byte("127.0.0.1"), uint32(a.(*net.TCPAddr).Port))
	}
	for frame := readSized(client); frame != nil; frame = readSized(client) {
		if key := kmsg.Key(binary.BigEndian.Uint16(frame)); key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate {
			writeSized(client, m.logIn(key, frame))
			continue
		}
		writeSized(broker, frame)
		writeSized(client, bytes.ReplaceAll(readSized(broker), encoded(m.broker), encoded(m.Addr())))
	}
}

func (m *msk) logIn(key kmsg.Key, frame []byte) []byte {
	response, header := key.Response(), bytes.Clone(frame[4:8])
	response.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
	if response.IsFlexible() {
		header = append(header, 0)
	}
	if r, ok := response.(*kmsg.SASLAuthenticateResponse); ok {
		var login map[string]string
		err := json.NewDecoder(bytes.NewReader(frame[bytes.Index(frame, []byte(`{"action`)):])).Decode(&login)
		r.SASLAuthBytes = []byte("{}")
		if err != nil || login["x-amz-security-token"] != strconv.FormatInt(m.session.Load(), 10) {
			r.ErrorCode, r.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("Access denied")
		}
	}
	return response.AppendTo(header)
}

func TestCommandsLinksAndTheMirrorLeaveMSKWithARole(t *testing.T) {
	source, dir := linkSide{apptest.StartConsole(t)}, t.TempDir()
	source.want("topic create orders -p 1", 0)
	m := startMSK(t, source.Daemon.Addresses()[0])
	apptest.WriteFile(t, dir+"/msk", m.properties)
	produce := func(status int, part string) {
		t.Helper()
		if r := run("a\nb\n", "produce", "orders", "--command-config", dir+"/msk"); r.status != status || !strings.Contains(r.stderr, part) {
			t.Fatalf("want status %d and %q, got %+v", status, part, r)
		}
	}
	t.Setenv(awskeys.RoleHosts, "")
	produce(1, awskeys.RoleHosts)
	t.Setenv(awskeys.RoleHosts, "127.0.0.1")
	produce(0, "")

	settings := config.Static{"listeners": "127.0.0.1:0", "group.initial.rebalance.delay.ms": "0"}
	node := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: settings}
	target := linkSide{&apptest.Browser{T: t, Daemon: apptest.StartWeb(t, node, web.Config{Connectors: mirror.Plugins("4.4.0")})}}
	target.want("link create old --from "+m.Addr().String()+" --source-config "+dir+"/msk", 0)
	apptest.WriteFile(t, dir+"/mirror.properties", "name=mirror\nconnector.class=MirrorSourceConnector\ntopics=orders"+
		strings.ReplaceAll("\n"+m.properties, "\n", "\nsource.cluster."))
	target.want("connector create "+dir+"/mirror.properties --connect "+target.Daemon.Web.URL()+"/connect", 0)
	awaitCopies := func(values string) {
		target.until("consume orders --from-beginning -e", 0, values)
		target.until("consume source.orders --from-beginning -e", 0, values)
	}
	awaitCopies("a b")
	m.endSession()
	produce(0, "")
	awaitCopies("a b a b")
}
