//go:build integration

package operations

import (
	"cmp"
	bigendian "encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/gregorhq/gregor/test/harness"
)

// ticketNode is a node with a keytab, for which the test issues the tickets that no KDC would.
type ticketNode struct {
	*harness.Cluster
	address string
	key     types.EncryptionKey // of the service, and of each session
}

func (n ticketNode) ticket(user string, padding int) []byte {
	name, now := types.NewPrincipalName(1, user), time.Now().UTC()
	content, err := asn1.Marshal(messages.EncTicketPart{Flags: types.NewKrbFlags(), Key: n.key, CRealm: "R", CName: name, AuthTime: now,
		EndTime: now.Add(time.Hour), AuthorizationData: types.AuthorizationData{{ADType: 1, ADData: make([]byte, padding)}}})
	n.Check(err)
	ticket := messages.Ticket{TktVNO: 5, Realm: "R", SName: types.NewPrincipalName(1, "kafka/node")}
	ticket.EncPart, err = crypto.GetEncryptedData(asn1tools.AddASNAppTag(content, asnAppTag.EncTicketPart), n.key, keyusage.KDC_REP_TICKET, 1)
	n.Check(err)
	proof := types.Authenticator{AVNO: 5, CRealm: "R", CName: name, CTime: now}
	proof.Cksum = types.Checksum{CksumType: 0x8003, Checksum: make([]byte, 24)}
	request, err := messages.NewAPReq(ticket, n.key, proof)
	n.Check(err)
	message, err := request.Marshal()
	n.Check(err)
	oid, err := asn1.Marshal(gssapi.OIDKRB5.OID())
	n.Check(err)
	return asn1tools.AddASNAppTag(slices.Concat(oid, []byte{1, 0}, message), 0)
}

// admits sends bare tokens, and reports whether the node then answers Metadata.
func (n ticketNode) admits(ticket []byte) bool {
	conn, err := net.Dial("tcp", n.address)
	if err != nil {
		return false
	}
	defer conn.Close()
	choice, _ := gssapi.NewInitiatorWrapToken([]byte{1, 0, 0, 0}, n.key)
	last, _ := choice.Marshal()
	for _, frame := range [][]byte{ticket, last, {1: 3, 13: 0}} {
		_, _ = conn.Write(bigendian.BigEndian.AppendUint32(nil, uint32(len(frame))))
		_, _ = conn.Write(frame)
	}
	const offerSize = 4 + 32
	_, err = io.ReadFull(conn, make([]byte, offerSize+12))
	return err == nil
}

func TestLargeTicketLogsInAndAFloodDoesNot(t *testing.T) {
	t.Parallel()
	n, table, file := ticketNode{Cluster: newCluster(t), address: harness.Address()}, keytab.New(), t.TempDir()+"/k"
	n.Check(table.AddEntry("kafka/node", "R", "secret", time.Now(), 1, etypeID.AES256_CTS_HMAC_SHA1_96))
	data, err := table.Marshal()
	n.Check(cmp.Or(err, os.WriteFile(file, data, 0o600)))
	n.key = table.Entries[0].Key
	node := n.Add()
	node.Start("--set", "listeners=PLAINTEXT://"+n.Addresses()[0]+",SASL_PLAINTEXT://"+n.address,
		"--set", "sasl.kerberos.principal.to.local.rules=RULE:[1:$1]",
		"--set", `sasl.jaas.config=Krb5LoginModule required keyTab="`+file+`" principal="kafka/node@R";`)
	large := n.ticket("alice", 60_000)
	got := fmt.Sprint(n.admits(large), n.admits(large), n.admits(n.ticket("admin", 1)), n.admits(n.ticket("ANONYMOUS", 1)))
	if got != "true false false false" {
		t.Errorf("a large ticket, its replay, and the reserved names get: %s", got)
	}
	n.Find(node.Process.Log(), "(repeats an earlier one)")
	n.Eventually("the node misses its name in the keytab", n.Succeeds("gregor status | grep 'may reject Kerberos'"))

	large[30_000]++
	var flood sync.WaitGroup
	for range 1000 {
		flood.Go(func() {
			for range 5 {
				if n.admits(large) {
					t.Error("a damaged ticket has logged in")
				}
			}
		})
	}
	flood.Wait()
	n.Eventually("a user logs in", func() bool { return n.admits(n.ticket("bob", 60_000)) })
	const smallestNodeKiB = 128 << 10
	if peak, _ := strconv.Atoi(n.Find(n.Run("grep VmHWM /proc/%d/status", node.Process.PID()), `(\d+) kB`)); peak > smallestNodeKiB {
		t.Errorf("the node has used %d KiB", peak)
	}
}
