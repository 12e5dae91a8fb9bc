package setup

import (
	"os"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

func TestJavaOptionsNameTheKeytab(t *testing.T) {
	file := t.TempDir() + "/jaas.conf"
	if err := os.WriteFile(file, []byte(`KafkaServer { Krb5LoginModule required keyTab="k"; };`), 0o600); err != nil {
		t.Fatal(err)
	}
	static, notices, err := Options{KafkaEnv: true, DataDir: t.TempDir(), NodeID: -1, Environ: []string{
		"KAFKA_OPTS=-Djava.security.auth.login.config=" + file, "KAFKA_LISTENERS=SASL_PLAINTEXT://:9092", "KAFKA_SASL_ENABLED_MECHANISMS=GSSAPI",
	}}.Resolve()
	if err != nil || len(notices) > 0 || static[config.JAASFile] != file || static[mechanismsKey] != "GSSAPI" {
		t.Errorf("got %v, %v, %v", static, notices, err)
	}
}
