package rotation

import (
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/security/pki"
)

func authorities(t *testing.T) (all [3]*pki.Authority) {
	for i := range all {
		var err error
		if all[i], err = pki.NewAuthority("test"); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// A starting node replays all earlier states of the metadata.
func TestOldMetadataTakesNoNodeBack(t *testing.T) {
	all := authorities(t)
	a, b, c := all[0], all[1], all[2]
	rotation := func(number int, old, next *pki.Authority, phase metadata.RotationPhase) metadata.Rotation {
		return metadata.Rotation{Number: number, Phase: phase, Old: old.Fingerprint(), New: next.Fingerprint()}
	}
	history := []struct {
		rotation metadata.Rotation
		trust    pki.Trust
	}{
		{metadata.Rotation{}, pki.Trust{Issuer: a}},
		{rotation(1, a, b, metadata.RotationCancelled), pki.Trust{Issuer: a}},
		{rotation(2, a, b, metadata.RotationTrusting), pki.Trust{Issuer: a, Next: b, Rotation: 2}},
		{rotation(2, a, b, metadata.RotationSwitched), pki.Trust{Issuer: b, Previous: a, Rotation: 2}},
		{rotation(2, a, b, metadata.RotationFinished), pki.Trust{Issuer: b}},
		{rotation(3, b, c, metadata.RotationTrusting), pki.Trust{Issuer: b, Next: c, Rotation: 3}},
		{rotation(3, b, c, metadata.RotationSwitched), pki.Trust{Issuer: c, Previous: b, Rotation: 3}},
	}
	for i, now := range history {
		for j, earlier := range history[:i+1] {
			if _, step, err := new(Keeper).nextStep(now.trust, earlier.rotation); step != "" || err != nil {
				t.Errorf("in state %d, metadata of state %d gives %q, %v", i, j, step, err)
			}
		}
	}
}

func TestKeyIsSentOnlyDuringAnOrdinaryRotation(t *testing.T) {
	all := authorities(t)
	old, next := all[0], all[1]
	for trust, wanted := range map[pki.Trust]bool{
		{Issuer: old, Next: next}:                   true,
		{Issuer: next, Previous: old}:               true,
		{Issuer: old, Next: next, Leaked: true}:     false,
		{Issuer: next, Previous: old, Leaked: true}: false,
		{Issuer: next}:                              false,
	} {
		k := Keeper{Secrets: pki.NewSecrets("", trust)}
		k.sendKey(next.Fingerprint(), func(sealed []byte, _ error) {
			if sent := sealed != nil; sent != wanted {
				t.Errorf("%+v: sent is %v", trust, sent)
			}
		})
	}
}
