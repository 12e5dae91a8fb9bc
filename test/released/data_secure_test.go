package released

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// The archive of secureFormat also has the only voter of a secure cluster. That cluster has replaced its authority,
// drained node 1 and put it in maintenance, and removed node 2.
const (
	secureFormat = 4
	secureDir    = "secure"
	rotationFile = "rotation.json" // what the release said about the authority
	oneVoter     = "--set=controller.quorum.voters.max=1"
	// absentAddress is the last address of node 1. Resolvers reject such names without a query (RFC 7686), so the voter
	// contacts nothing on today's machine.
	absentAddress = "drained.onion:9092"
)

// rotation is the part of "gregor cluster rotate-authority --status" that is stored.
type rotation struct {
	Number          int
	Phase, Old, New string
	Retired         any
}

func TestStoredSecureClusterGoesOn(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(unpack(t, secureFormat), secureDir)
	data, address := filepath.Join(dir, "data"), harness.Address()
	start := func(dir, address string, flags ...string) {
		b := harness.Broker{Dir: dir, Address: address, HTTP: "127.0.0.1:0", Flags: flags}
		log, exited := runToday(t, b.Arguments("--log-format", "json", oneVoter))
		awaitServing(t, log, exited)
	}
	asAdmin := func(args ...string) string {
		return gregor(t, append(args, "-b", address, "--command-config", filepath.Join(data, "secrets/admin.properties"))...)
	}
	start(data, address)

	want := decode[rotation](t, string(must(os.ReadFile(filepath.Join(dir, rotationFile)))(t)))
	got := decode[rotation](t, gregor(t, "cluster", "rotate-authority", "--status", "--data-dir", data, "-o", "json"))
	if want.Number == 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("the rotation is %+v, want %+v", got, want)
	}
	if out := asAdmin("consume", "orders", "--from-beginning", "--exit-at-end", "-f", `%v\n`); out != "kept\n" {
		t.Errorf("the topic has %q", out)
	}

	type broker struct {
		ID      int
		Drained bool
	}
	invitation := decode[struct{ Invitation string }](t, asAdmin("cluster", "invite", "-o", "json")).Invitation
	start(t.TempDir(), harness.Address(), "--node-id", "3", "--join", invitation)
	brokers := decode[struct{ Brokers []broker }](t, asAdmin("cluster", "describe", "-o", "json")).Brokers
	if want := []broker{{0, false}, {1, true}, {3, false}}; !slices.Equal(brokers, want) {
		t.Errorf("the nodes are %+v, want %+v", brokers, want)
	}
}

// writeSecureCluster has a release run the secure cluster, and leaves its voter's directory in dir.
func writeSecureCluster(t *testing.T, binary, dir string) {
	c := harness.NewCluster(t, binary)
	voter := c.Add(oneVoter, "--set=log.retention.ms=-1")
	voter.Dir = filepath.Join(dir, "data")
	voter.Start("--secure")
	c.Env = []string{"GREGOR_CLIENT=" + voter.Dir + "/secrets/admin.properties"}
	join := func() *harness.Node {
		return c.Add(oneVoter).Start("--join", c.Find(c.Run("gregor cluster invite"), `--join (\S+)`))
	}
	drained, removed := join(), join()
	removed.Stop()
	c.Eventually("node 2 is removed", c.Succeeds("gregor cluster remove 2"))
	c.Run("gregor topic create orders -p 2 -r 1 -c retention.ms=-1 && gregor produce orders kept")

	rotate := "gregor cluster rotate-authority --data-dir " + voter.Dir
	c.Run("%s --from %s && %[1]s --switch && %[1]s --finish", rotate, lastingAuthority(t))
	status := decode[rotation](t, c.Run("%s --status -o json", rotate))
	check(t, os.WriteFile(filepath.Join(dir, rotationFile), must(json.Marshal(status))(t), 0o644))
	c.Run("gregor cluster drain 1 && gregor cluster maintenance 1")
	drained.Stop()
	drained.Start("--advertise", absentAddress).Stop()
	voter.Stop()
}

// lastingAuthority returns a directory with an authority for a century. One that a release makes ends after ten years.
func lastingAuthority(t *testing.T) string {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "Gregor's test data"}, NotBefore: firstTime, NotAfter: time.Now().AddDate(100, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	dir := t.TempDir()
	for name, block := range map[string]*pem.Block{
		"ca.pem": {Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))(t)},
		"ca.key": {Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))(t)},
	} {
		check(t, os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600))
	}
	return dir
}
