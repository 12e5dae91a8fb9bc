package api_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// FuzzLogin checks that no sequence of requests logs in a client that has neither a password nor a token. Each frame in
// the input is prefixed with a two-byte length.
func FuzzLogin(f *testing.F) {
	world := sim.New(1)
	a := api.New(api.Options{Runtime: world, Node: 1, Image: metadata.Empty, Replicas: replica.New(replica.Options{Runtime: world, Node: 1}),
		TokenSecret: func() auth.TokenSecret { return auth.TokenSecret("secret") }})
	options := &api.LoginOptions{
		Mechanisms:    []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"},
		CheckPassword: func(func()) {}, // no password matches, and a check would take too long
		CheckToken:    func(string) (auth.Bearer, error) { return auth.Bearer{}, errors.New("invalid token") },
		Nonce:         func() (n [auth.NonceSize]byte) { return n },
	}
	sequence := func(frames ...[]byte) {
		var all []byte
		for _, frame := range frames {
			all = append(binary.BigEndian.AppendUint16(all, uint16(len(frame))), frame...)
		}
		f.Add(all)
	}
	request := func(r kmsg.Request, version int16) []byte {
		r.SetVersion(version)
		return wire.AppendRequest(nil, 1, "fuzz", r)[4:]
	}
	for mechanism, tokens := range map[string][]string{
		"PLAIN":         {"\x00alice\x00secret"},
		"SCRAM-SHA-256": {"n,,n=alice,r=x", "c=biws,r=xAAAAAAAAAAAAAAAAAAAAAAAA,p=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="},
		"SCRAM-SHA-512": {"n,,n=alice,r=x,tokenauth=true", "c=biws,r=xAAAAAAAAAAAAAAAAAAAAAAAA,p=AAAA"},
		"OAUTHBEARER":   {"n,,\x01auth=Bearer e30.e30.\x01\x01", "\x01"},
	} {
		for version := range int16(2) {
			frames := [][]byte{request(kmsg.NewPtrApiVersionsRequest(), 3), request(&kmsg.SASLHandshakeRequest{Mechanism: mechanism}, version)}
			for _, token := range tokens {
				if version == 0 {
					frames = append(frames, []byte(token))
				} else {
					frames = append(frames, request(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(token)}, 2))
				}
			}
			sequence(frames...)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		login := a.NewLogin(server.Peer{Listener: "SASL_SSL"}, options)
		for len(data) >= 2 {
			size := min(int(binary.BigEndian.Uint16(data)), len(data)-2)
			response, done, err := login.Request(bytes.Clone(data[2 : 2+size]))
			if done {
				t.Fatalf("the client logged in and received %q", response)
			}
			if err != nil {
				return
			}
			data = data[2+size:]
		}
	})
}
