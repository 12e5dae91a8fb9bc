package connecttest

import (
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// Mosquitto is an MQTT server. Its data survives a restart only if Save was called before Kill.
type Mosquitto struct {
	server
	Authority string // the server's TLS certificate file; "" without TLS
}

// StartMosquitto starts a server without authentication.
func StartMosquitto(t testing.TB) *Mosquitto {
	return startMosquitto(t, "allow_anonymous true")
}

// StartSecureMosquitto starts a server with TLS and the user "gregor", whose password is "secret". This user may only
// use MQTT topics that begin with "open/".
func StartSecureMosquitto(t testing.TB) *Mosquitto {
	return startMosquitto(t, "password_file DIR/passwords", "acl_file DIR/acls", "certfile DIR/certificate", "keyfile DIR/key")
}

func startMosquitto(t testing.TB, settings ...string) *Mosquitto {
	t.Helper()
	if _, err := exec.LookPath("mosquitto_pub"); err != nil {
		t.Fatal("Mosquitto is not installed; use make integration")
	}
	m := &Mosquitto{server: newServer(t, "mosquitto")}
	settings = append([]string{"listener " + strconv.Itoa(m.Port) + " 127.0.0.1", "persistence true", "persistence_location DIR/", "max_queued_messages 0"}, settings...)
	m.write("configuration", strings.ReplaceAll(strings.Join(settings, "\n"), "DIR", m.dir))
	if len(settings) > 5 { // only StartSecureMosquitto passes this many settings
		m.secure()
	}
	m.Start()
	t.Cleanup(m.Kill)
	return m
}

// write creates a file that the server can read.
func (m *Mosquitto) write(name, text string) {
	m.t.Helper()
	if err := os.WriteFile(m.dir+"/"+name, []byte(text), 0o644); err != nil {
		m.t.Fatal(err)
	}
}

// secure creates the files that the server needs for TLS and authentication.
func (m *Mosquitto) secure() {
	m.t.Helper()
	example := httptest.NewTLSServer(nil) // has a certificate for 127.0.0.1
	defer example.Close()
	key, err := x509.MarshalPKCS8PrivateKey(example.TLS.Certificates[0].PrivateKey)
	if err != nil {
		m.t.Fatal(err)
	}
	m.write("key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	m.write("certificate", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: example.Certificate().Raw})))
	m.write("acls", "user gregor\ntopic readwrite open/#\n")
	m.Authority = m.dir + "/certificate"
	if out, err := m.command("mosquitto_passwd", "-b", "-c", m.dir+"/passwords", "gregor", "secret").CombinedOutput(); err != nil {
		m.t.Fatalf("%v: %s", err, out)
	}
}

// Start starts the server. Tests can call it after Kill.
func (m *Mosquitto) Start() {
	m.t.Helper()
	m.launch(m.command("mosquitto", "-c", m.dir+"/configuration"))
	Eventually(m.t, func() bool {
		_, err := m.client("mosquitto_pub", "-t", "open/start", "-n").CombinedOutput()
		return err == nil
	}, "Mosquitto did not start")
}

// Save writes the sessions and their messages to a file.
func (m *Mosquitto) Save() {
	m.t.Helper()
	file := m.dir + "/mosquitto.db"
	_ = os.Remove(file)
	if err := m.process.Signal(syscall.SIGUSR1); err != nil {
		m.t.Fatal(err)
	}
	Eventually(m.t, func() bool {
		_, err := os.Stat(file)
		return err == nil
	}, "Mosquitto did not save its data")
}

// client returns a command that runs a client program, such as mosquitto_pub, and connects it to the server.
func (m *Mosquitto) client(program string, args ...string) *exec.Cmd {
	args = append(args, "-V", "5", "-h", "127.0.0.1", "-p", strconv.Itoa(m.Port))
	if m.Authority != "" {
		args = append(args, "--cafile", m.Authority, "-u", "gregor", "-P", "secret")
	}
	return exec.Command(program, args...)
}

// Publish sends messages to an MQTT topic, and waits until the server has acknowledged them.
func (m *Mosquitto) Publish(topic string, messages ...string) {
	m.t.Helper()
	c := m.client("mosquitto_pub", "-t", topic, "-q", "1", "-l")
	c.Stdin = strings.NewReader(strings.Join(messages, "\n") + "\n")
	if out, err := c.CombinedOutput(); err != nil {
		m.t.Fatalf("%v: %s", err, out)
	}
}

// PublishBytes sends one message. The arguments are further options of mosquitto_pub.
func (m *Mosquitto) PublishBytes(topic string, payload []byte, args ...string) {
	m.t.Helper()
	m.write("payload", string(payload))
	if args = append(args, "-t", topic, "-q", "1", "-n"); len(payload) > 0 {
		args = append(args[:len(args)-1], "-f", m.dir+"/payload")
	}
	if out, err := m.client("mosquitto_pub", args...).CombinedOutput(); err != nil {
		m.t.Fatalf("%v: %s", err, out)
	}
}

// Retained returns the messages that the server keeps for new subscribers, by MQTT topic. It stops after count
// messages, or when there are no more.
func (m *Mosquitto) Retained(filter string, count int) map[string]string {
	out, _ := m.client("mosquitto_sub", "-t", filter, "--retained-only", "-C", strconv.Itoa(count), "-W", "2", "-F", "%x %t").Output()
	messages := map[string]string{}
	for line := range strings.Lines(string(out)) {
		digits, topic, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		payload, _ := hex.DecodeString(digits)
		messages[topic] = string(payload)
	}
	return messages
}
