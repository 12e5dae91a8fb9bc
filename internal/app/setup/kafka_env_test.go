package setup_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/textfile/textfiletest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
)

// container returns the options of Gregor's image with an environment block and mounted files.
func container(t *testing.T, block string, files map[string]string) setup.Options {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(root+name), 0o700); err != nil {
			t.Fatal(err)
		}
		apptest.WriteFile(t, root+name, text)
	}
	return setup.Options{NodeID: -1, KafkaEnv: true, Insecure: true, DataDir: root + "/data",
		Environ: strings.Fields("GREGOR_LISTENERS=0.0.0.0:9092 " + block)}.WithRoot(root)
}

// startContainer starts a node as Run does.
func startContainer(t *testing.T, o setup.Options) *daemon.Daemon {
	t.Helper()
	static, _, err := o.Resolve()
	if err != nil {
		t.Fatal(err)
	}
	return apptest.Start(t, host.Config{Static: static, Insecure: o.Insecure, KafkaEnv: true})
}

func TestImageBlocksGiveTheListenersOfTheirImage(t *testing.T) {
	host, _ := os.Hostname()
	for block, want := range map[string]string{
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092,HOST://[::1]:9092 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT": "PLAINTEXT 0.0.0.0:29092 kafka, HOST 0.0.0.0:9092 ::1",
		"KAFKA_ADVERTISED_LISTENERS=IN://kafka:29092 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=IN:PLAINTEXT KAFKA_ZOOKEEPER_CONNECT=z:2181":                 "IN 0.0.0.0:29092 kafka",
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://:9092 KAFKA_LOG_RETENTION_MS= KAFKA_BROKER_ID=-1":                                                      "PLAINTEXT 0.0.0.0:9092 " + host,
		"KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093":                                                                                     "PLAINTEXT :9092 ",
		"GREGOR_LISTENERS=127.0.0.1:9000 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092":                                                        "PLAINTEXT 127.0.0.1:9000 localhost",
		"KAFKA_ADVERTISED_HOST_NAME=kafka": "PLAINTEXT 0.0.0.0:9092 kafka",
		// Bitnami's image does not derive the listeners, so its users publish port 9092 under the advertised number.
		"KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://localhost:29092": "PLAINTEXT 0.0.0.0:9092 localhost",
		"KAFKA_CFG_LISTENERS=PLAINTEXT://:9094,CONTROLLER://:9093 KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CFG_ADVERTISED_LISTENERS= KAFKA_ENABLE_KRAFT=yes": "PLAINTEXT :9094 ",
	} {
		static, _, err := container(t, block, nil).Resolve()
		listens, err1 := setup.Listeners(layersOf(static))
		addresses, err2 := setup.Advertised(layersOf(static))
		var got []string
		for _, l := range listens {
			got = append(got, fmt.Sprintf("%s %s:%d %s", l.Name, l.Host, l.Port, addresses[l.Name].Host))
		}
		if err != nil || err1 != nil || err2 != nil || strings.Join(got, ", ") != want {
			t.Errorf("%s:\ngot %q, %v, %v, %v", block, got, err, err1, err2)
		}
	}
}

func TestImageBlocksAreRefusedWithTheCause(t *testing.T) {
	const mixed = "KAFKA_LISTENERS=PLAINTEXT://:9092,SASL_PLAINTEXT://:9093 "
	files := map[string]string{
		"/plain.conf": `KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_ann="secret"; };`,
		"/scram.conf": `KafkaServer { org.apache.kafka.common.security.scram.ScramLoginModule required; }; Client { x.Digest required; };`,
	}
	for block, want := range map[string]string{
		"KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:9092":                             "KAFKA_CFG_LISTENERS: all listeners require authentication, but a new cluster has no users",
		"KAFKA_CFG_ADVERTISED_LISTENERS=SASL_SSL://kafka:9092":                   "there is no listener SASL_SSL",
		"KAFKA_LISTENERS=PLAINTEXT://:9092 KAFKA_ADVERTISED_LISTENERS=OUT://a:1": "KAFKA_ADVERTISED_LISTENERS: there is no listener OUT",
		"KAFKA_CLIENT_USERS=ann KAFKA_CFG_NODE_ID=0":                             "KAFKA_CLIENT_USERS asks for security",
		"KAFKA_SSL_KEYSTORE_FILENAME=k.jks":                                      "KAFKA_SSL_KEYSTORE_FILENAME asks for security",
		"ALLOW_PLAINTEXT_LISTENER=no":                                            "ALLOW_PLAINTEXT_LISTENER asks for security",
		"ALLOW_PLAINTEXT_LISTENER=yes":                                           "",
		"KAFKA_BROKER_USER=ann":                                                  "KAFKA_BROKER_USER asks for security",
		"KAFKA_CFG_LISTENERS=SASL_SSL://:9092,CONTROLLER://:9093 KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT": "all listeners require authentication",
		"KAFKA_AUTHORIZER_CLASS=x":                                                 "KAFKA_AUTHORIZER_CLASS seems to restrict clients",
		"KAFKA_OPTS=-Djava.security.auth.login.config=/plain.conf":                 "asks for authentication",
		mixed + "KAFKA_OPTS=-Djava.security.auth.login.config=/plain.conf":         "does not take users",
		mixed + "KAFKA_OPTS=-Djava.security.auth.login.config=/none.conf":          "none.conf: no such file",
		mixed + "KAFKA_OPTS=-Djava.security.auth.login.config=/scram.conf":         "",
		mixed + "KAFKA_CLIENT_USERS=ann KAFKA_CLIENT_PASSWORDS=secret":             "KAFKA_CLIENT_USERS: Gregor does not take users",
		mixed + "KAFKA_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG=secret": "listener.name.sasl_plaintext.plain.sasl.jaas.config is not supported",
		"KAFKA_ADVERTISED_LISTENERS=SSL://a:1 KAFKA_SSL_KEY_CREDENTIALS=none":      "KAFKA_SSL_KEY_CREDENTIALS: open ",
		"KAFKA_ZOOKEEPER_CONNECT=z:2181 KAFKA_DEFAULT_REPLICATION_FACTOR=3":        "GREGOR_JOIN",
		"KAFKA_ZOOKEEPER_CONNECT=z:2181 KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1":  "",
		`KAFKA_NUM_PARTITIONS="3"`:                                                 "quotes are part of the value",
		"KAFKA_BROKER_ID=-2":                                                       "KAFKA_BROKER_ID: invalid node id -2",
	} {
		_, _, err := container(t, block, files).Resolve()
		if got := fmt.Sprint(err); !strings.Contains(got, want) || (err == nil) != (want == "") || strings.Contains(got, "=secret") {
			t.Errorf("%s:\ngot %v, want %q", block, err, want)
		}
	}
	for _, file := range setup.ImageFiles {
		mounted := container(t, "", map[string]string{file: "listeners=SASL_SSL://:9092\n"})
		if _, _, err := mounted.Resolve(); err == nil || !strings.Contains(err.Error(), "server.properties: all listeners require authentication") {
			t.Errorf("a mounted file gives %v", err)
		}
	}
}

func TestNodeWithDataStillStartsWithItsBlock(t *testing.T) {
	t.Parallel()
	o := container(t, "KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", nil)
	if err := startContainer(t, o).Close(); err != nil {
		t.Fatal(err)
	}
	o.Environ = append(o.Environ, "KAFKA_CFG_NODE_ID=5", "KAFKA_CLIENT_USERS=ann")
	if _, notices, _ := o.Resolve(); !strings.Contains(fmt.Sprint(notices), "KAFKA_CLIENT_USERS asks for security") {
		t.Errorf("notices: %q", notices)
	}
	if err := apptest.Produce(t, startContainer(t, o)); err != nil {
		t.Error(err)
	}
}

func TestUpgradeDoesNotChangeWhatABlockMeans(t *testing.T) {
	t.Parallel()
	o := container(t, "KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", nil)
	if err := startContainer(t, o).Close(); err != nil {
		t.Fatal(err)
	}
	resolve := func(block string) string {
		o.Environ = container(t, block, nil).Environ
		static, notices, err := o.Resolve()
		return fmt.Sprintf("listeners=%s retention=%s %v %q", static["listeners"], static["log.retention.hours"], err, notices)
	}
	const short = "KAFKA_CFG_LOG_RETENTION_HOURS=1 "
	if got := resolve(short); !strings.Contains(got, "retention=1 ") {
		t.Errorf("a node of this release: %s", got)
	}
	if err := os.Remove(filepath.Join(o.DataDir, setup.WholeBlockFile)); err != nil { // as an earlier release left it
		t.Fatal(err)
	}
	for block, want := range map[string]string{
		short:                                 `retention= <nil> ["ignoring KAFKA_CFG_LOG_RETENTION_HOURS, as this node always has: to apply it, rename it to KAFKA_LOG_RETENTION_HOURS"]`,
		short + "KAFKA_LOG_RETENTION_HOURS=2": "retention=2 <nil>",
		short + "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:9092":                  "listeners=SASL_PLAINTEXT://:9092 retention= <nil>",
		"KAFKA_CFG_NUM_PARTITIONS=many KAFKA_CFG_LISTENERS=PLAINTEXT://:9094": "listeners=0.0.0.0:9092 retention= <nil>",
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:29092":              `listeners=0.0.0.0:9092 retention= <nil> ["ignoring the port`,
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092":               "listeners=0.0.0.0:9092 retention= <nil> []",
		"KAFKA_ADVERTISED_LISTENERS=SSL://localhost:9093":                     "listeners=SSL://0.0.0.0:9093 ",
		"KAFKA_CFG_ADVERTISED_LISTENERS=SSL://localhost:9093":                 "there is no listener SSL",
	} {
		if got := resolve(block); !strings.Contains(got, want) {
			t.Errorf("%s:\ngot %s\nwant %s", block, got, want)
		}
	}
}

func TestBlockWithAnAuthorizerThatAllowsEveryoneWorks(t *testing.T) {
	t.Parallel()
	o := container(t, `KAFKA_LISTENERS=INTERNAL://127.0.0.1:0 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=INTERNAL:PLAINTEXT KAFKA_INTER_BROKER_LISTENER_NAME=INTERNAL
		KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND=true`, nil)
	if err := apptest.Produce(t, startContainer(t, o)); err != nil {
		t.Error(err)
	}
}

// The blocks are those of the images' TLS examples. Each has to admit only clients with a certificate.
func TestTLSBlocksOfTheImagesWork(t *testing.T) {
	t.Parallel()
	a := pkitest.NewAuthority(t)
	own := a.Issue(t, pkitest.CertificateFor("node", time.Now().Add(time.Hour)))
	chain, key, _ := strings.Cut(own, "-----BEGIN PRIVATE")
	stores := map[string]string{
		setup.ImageSecrets + "/node.pem": own, setup.ImageSecrets + "/ca.pem": a.PEM, setup.ImageSecrets + "/creds": "\ufeffsecret\r\n",
		"/opt/bitnami/kafka/config/certs/kafka.keystore.pem": chain, "/opt/bitnami/kafka/config/certs/kafka.keystore.key": "-----BEGIN PRIVATE" + key,
		"/opt/bitnami/kafka/config/certs/kafka.truststore.pem": a.PEM,
	}
	const apache = `KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_QUORUM_VOTERS=1@broker:29093 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
		KAFKA_LISTENERS=SSL_OUT://127.0.0.1:0,CONTROLLER://:29093,SSL-INTERNAL://127.0.0.1:0 KAFKA_INTER_BROKER_LISTENER_NAME=SSL-INTERNAL
		KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SSL_OUT:SSL,CONTROLLER:PLAINTEXT,SSL-INTERNAL:SSL KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=
		KAFKA_SSL_KEYSTORE_FILENAME=node.pem KAFKA_SSL_KEYSTORE_CREDENTIALS=creds KAFKA_SSL_KEY_CREDENTIALS=creds
		KAFKA_SSL_TRUSTSTORE_FILENAME=ca.pem KAFKA_SSL_TRUSTSTORE_CREDENTIALS=creds `
	for _, block := range []string{
		apache + "KAFKA_SSL_CLIENT_AUTH=required",
		apache + "KAFKA_LISTENER_NAME_SSL_OUT_SSL_CLIENT_AUTH=required",
		"KAFKA_CFG_LISTENERS=SSL://127.0.0.1:0 KAFKA_TLS_TYPE=PEM",
	} {
		o := container(t, block, stores)
		address := startContainer(t, o).Addresses()[0].String()
		if err := apptest.Ping(t, address, kgo.DialTLSConfig(a.Client(t, own))); err != nil {
			t.Errorf("%s:\n%v", block, err)
		}
		if apptest.Ping(t, address, kgo.DialTLSConfig(a.Client(t, ""))) == nil || !o.ImageAsksForSecurity() {
			t.Errorf("%s:\na client needs no certificate", block)
		}
	}
}

func TestWritingOutDefaultsEqualsLeavingThemOut(t *testing.T) {
	t.Parallel()
	text := ""
	for _, k := range config.BrokerKeys() {
		if k.Name != "authorizer.class.name" && k.Name != "audit.log.max.bytes" { // a secure node has other defaults
			text += k.Name + " = " + k.Default + "\n"
		}
	}
	file := filepath.Join(t.TempDir(), "server.properties")
	for name, data := range textfiletest.Variants(text + "node.id=-1\n") {
		apptest.WriteFile(t, file, string(data))
		static, notices, err := (setup.Options{NodeID: -1, File: file}).Resolve()
		if err != nil || len(notices) > 0 || static["num.partitions"] != "1" {
			t.Fatalf("%s: got %v, %q, %v", name, static, notices, err)
		}
		for _, k := range config.BrokerKeys() {
			if got, want := layersOf(static).Get(k, false), layersOf(nil).Get(k, false); got != want {
				t.Errorf("%s: %s is %q, want %q", name, k.Name, got, want)
			}
		}
	}
	static, _, err := (setup.Options{NodeID: -1, File: file, Listen: []string{"127.0.0.1:0"}}).Resolve()
	if err != nil {
		t.Fatal(err)
	}
	if err := apptest.Produce(t, apptest.Start(t, host.Config{Static: static, Dir: t.TempDir()})); err != nil {
		t.Errorf("an open node: %v", err)
	}
	locked := apptest.Start(t, host.Config{Static: static, Dir: t.TempDir(), Secure: true})
	if err := apptest.Ping(t, locked.Addresses()[0].String(), apptest.AsAdmin(t, locked)...); err != nil {
		t.Errorf("a secure node: %v", err)
	}
	d := startContainer(t, container(t, "KAFKA_BROKER_ID=-1 KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", nil))
	if err := apptest.Produce(t, d); err != nil || d.Node.ID() != 0 {
		t.Errorf("node %d: %v", d.Node.ID(), err)
	}
}
