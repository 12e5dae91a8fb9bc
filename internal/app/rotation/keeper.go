package rotation

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// Keeper is a node's part in rotations.
type Keeper struct {
	Node    *node.Node // must be set before the first call arrives
	Secrets *pki.Secrets
	Hosts   []string // for the node's certificate
	// DerivesTokenSecret is set if the passwords of delegation tokens derive from the authority's key.
	DerivesTokenSecret bool

	// Reload makes all listeners use the files in Secrets, and closes the connections that they no longer admit.
	Reload func() error
	// Changed reports a step, for the log and the audit log.
	Changed func(step string)
	// Wake asks for a call of Follow. It must not block.
	Wake func()
	// StoresPassword returns Report.StoresPassword.
	StoresPassword func() bool

	loop   loop.Loop
	loaded pki.Trust // as of the last successful Reload
	report atomic.Pointer[Report]
}

// Register adds the keeper's calls to a node's table.
func (k *Keeper) Register(calls route.Calls) {
	k.loop = loop.Real().Loop("rotation")
	k.report.Store(&Report{Error: "it is starting"})
	route.Handle(calls, wire.RotateAuthority, func(c Command, answer func(Status, error)) {
		route.Relay(k.Node.Nodes(), wire.RelayRotation, c, answer)
	})
	route.Handle(calls, wire.RelayRotation, k.decide)
	route.Handle(calls, wire.SendAuthority, k.sendKey)
	route.Handle(calls, wire.ReportAuthority, func(_ struct{}, answer func(Report, error)) {
		k.Wake() // an operator waits, and may have left an offer
		report := *k.report.Load()
		report.StoresPassword = k.StoresPassword()
		answer(report, nil)
	})
}

// Follow brings the node's secrets and listeners to the phase in the metadata, and renews its certificates when they are
// due. It blocks, and calls must not overlap.
func (k *Keeper) Follow(now time.Time) error {
	stepErr := k.takeSteps(k.Node.Image().Rotation())
	loadErr := errors.Join(k.Secrets.Renew(k.Hosts, now), k.Secrets.RenewAdmin(now), k.Reload())
	if loadErr == nil {
		k.loaded = k.Secrets.Trust()
	}
	report := Report{Serves: k.loaded.Issuer.Fingerprint()}
	if report.Serves != "" {
		report.Expires = k.loaded.Issuer.Certificate.NotAfter
		for _, a := range k.loaded.All() {
			report.Trusts = append(report.Trusts, a.Fingerprint())
		}
	}
	err := errors.Join(stepErr, loadErr)
	if err != nil {
		report.Error = err.Error()
	}
	k.report.Store(&report)
	return err
}

func (k *Keeper) takeSteps(r metadata.Rotation) error {
	for {
		trust, step, err := k.nextStep(k.Secrets.Trust(), r)
		if step == "" || err != nil {
			return err
		}
		if err := k.Secrets.Save(trust); err != nil {
			return err
		}
		k.Changed(step)
		if err := removeOffer(k.Secrets.Dir, trust.Next.Fingerprint()); err != nil {
			return err
		}
	}
}

// nextStep returns what the node trusts after one step towards a rotation's phase. step describes it, and is empty if
// there is nothing to do.
func (k *Keeper) nextStep(t pki.Trust, r metadata.Rotation) (_ pki.Trust, step string, _ error) {
	issuer := t.Issuer.Fingerprint()
	finished := issuer == r.New && r.Phase == metadata.RotationFinished
	nextHasBegun := issuer == r.Old
	if t.Previous != nil && (finished || nextHasBegun) {
		return pki.Trust{Issuer: t.Issuer}, "no longer trusts the old authority " + t.Previous.Fingerprint(), nil
	}
	if replayed := r.Number < t.Rotation; issuer != r.Old || replayed {
		return t, "", nil
	}
	cancelled := r.Phase == metadata.RotationCancelled
	switch {
	case t.Next != nil && (cancelled || t.Next.Fingerprint() != r.New):
		return pki.Trust{Issuer: t.Issuer}, "no longer trusts the cancelled authority " + t.Next.Fingerprint(), nil
	case cancelled:
		return t, "", nil
	case t.Next == nil:
		o, err := k.obtain(t.Issuer, r)
		t.Next, t.Rotation, t.Leaked = o.Authority, r.Number, r.Leaked || o.Leaked
		return t, "also trusts the new authority " + r.New, err
	case r.Phase != metadata.RotationTrusting:
		t.Previous, t.Issuer, t.Next = t.Issuer, t.Next, nil
		return t, "has switched to the new authority " + r.New, nil
	}
	return t, "", nil
}

// ErrNoKey means that a node waits for the key of the new authority.
var ErrNoKey = errors.New("it does not have the new key")

// obtain returns the new authority from an offer, or else from another node.
func (k *Keeper) obtain(old *pki.Authority, r metadata.Rotation) (offer, error) {
	o, err := readOffer(k.Secrets.Dir, r.New)
	if missing := errors.Is(err, fs.ErrNotExist); missing && r.Leaked {
		err = fmt.Errorf("%w: run the command with --leaked --from DIR on its machine", ErrNoKey)
	} else if missing {
		o.Authority, err = k.fetchKey(old, r.New)
	}
	if err != nil {
		return o, err
	}
	self, err := k.Secrets.Holder()
	if err != nil {
		return o, err
	}
	return o, o.Authority.Try(self, k.Hosts)
}

func (k *Keeper) fetchKey(old *pki.Authority, fingerprint string) (*pki.Authority, error) {
	answers := make(chan []route.Answer[[]byte], 1)
	question := route.Question{To: route.Running(k.Node.Image()), Call: wire.SendAuthority, Body: fingerprint, Timeout: answerTime}
	askAll(k, question, func(all []route.Answer[[]byte]) { answers <- all })
	for _, answer := range <-answers {
		if a, err := old.Unseal(answer.Value); err == nil && a.Fingerprint() == fingerprint {
			return a, nil
		}
	}
	return nil, fmt.Errorf("%w: start the node on which the rotation began, or --cancel it", ErrNoKey)
}

func (k *Keeper) sendKey(fingerprint string, answer func([]byte, error)) {
	t := k.Secrets.Trust()
	wanted := t.Find(fingerprint)
	if wanted == nil || wanted == t.Oldest() || t.Leaked {
		answer(nil, refuse("this node does not send that key"))
		return
	}
	answer(t.Oldest().Seal(wanted))
}
