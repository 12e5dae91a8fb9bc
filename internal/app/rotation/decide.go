package rotation

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// decide answers a command on the active controller's node. An error that repeating does not mend is kafka.InvalidRequest.
func (k *Keeper) decide(c Command, answer func(Status, error)) {
	k.collectReports(func(reports []Report) {
		status := Status{Nodes: reports}
		k.Node.Controller.Edit(func(e *controller.Editor) error { return k.edit(e, c, &status) },
			func(_ int64, err error) { answer(status, err) })
	})
}

func (k *Keeper) collectReports(done func([]Report)) {
	image := k.Node.Image()
	question := route.Question{Call: wire.ReportAuthority, Body: struct{}{}, Timeout: answerTime}
	for b := range image.Brokers {
		question.To = append(question.To, b.ID)
	}
	askAll(k, question, func(answers []route.Answer[Report]) {
		var reports []Report
		for _, a := range answers {
			r := a.Value
			if errors.Is(a.Err, kafka.UnsupportedVersion) {
				r.Error = "it runs an older version, or is not secure yet"
			} else if a.Err != nil {
				r.Error, r.Down = a.Err.Error(), image.Broker(a.Node).Fenced
			}
			r.Node = a.Node
			reports = append(reports, r)
		}
		done(reports)
	})
}

func askAll[A any](k *Keeper, q route.Question, done func([]route.Answer[A])) {
	k.loop.Do(func() { route.AskAll(k.loop, k.Node.Nodes(), q, done) })
}

func (k *Keeper) edit(e *controller.Editor, c Command, status *Status) (err error) {
	issuer := k.Secrets.Trust().Issuer.Fingerprint()
	before := e.Image().Rotation()
	if replacedByHand := issuer != before.Old && issuer != before.New; replacedByHand {
		before = metadata.Rotation{Number: before.Number, Retired: before.Retired}
	}
	if status.Rotation, err = advance(before, issuer, c, status.Nodes); err != nil {
		return err
	}
	endsTokens := k.DerivesTokenSecret || status.Leaked
	if endsTokens && status.InProgress() {
		status.Tokens = e.Image().TokenCount()
	}
	if status.Phase == before.Phase {
		return nil
	}
	if status.Phase == metadata.RotationSwitched {
		status.Missed = missedSwitch(e.Image(), status.Nodes)
	}
	e.Add(status.Record())
	if endsTokens && status.Phase == metadata.RotationFinished {
		for t := range e.Image().Tokens {
			e.Add(&metadata.DelegationToken{ID: t.ID})
		}
	}
	return nil
}

// missedSwitch returns metadata.Rotation.Missed.
func missedSwitch(image *metadata.Image, reports []Report) map[kafka.NodeID]int64 {
	missed := map[kafka.NodeID]int64{}
	for _, n := range reports {
		if b := image.Broker(n.Node); b != nil && n.Down {
			missed[n.Node] = b.Epoch
		}
	}
	return missed
}

func refuse(format string, values ...any) error {
	return kafka.Errorf(kafka.InvalidRequest, format, values...)
}

// advance returns the rotation after a command. A command whose phase has been reached changes nothing.
func advance(r metadata.Rotation, issuer string, c Command, reports []Report) (metadata.Rotation, error) {
	alreadySwitched := c.Phase == metadata.RotationSwitched && r.Phase == metadata.RotationFinished
	switch {
	case c.Phase == "":
		return r, nil
	case c.Phase == metadata.RotationTrusting:
		return begin(r, issuer, c, reports)
	case c.New == r.New && (c.Phase == r.Phase || alreadySwitched):
		return r, nil
	case !r.InProgress():
		return r, refuse("no rotation is in progress: begin one with \"gregor cluster rotate-authority\"")
	case c.New != r.New:
		return r, errOtherRotation(r)
	}
	if err := checkStep(r, c, reports); err != nil {
		return r, err
	}
	r.Phase = c.Phase
	if r.Phase == metadata.RotationFinished {
		r.Retired = append(slices.Clip(r.Retired), r.Old)
	}
	return r, nil
}

func errOtherRotation(r metadata.Rotation) error {
	return refuse("the cluster is changing to another CA, %s: finish that rotation first, or --cancel it", Short(r.New))
}

func begin(r metadata.Rotation, issuer string, c Command, reports []Report) (metadata.Rotation, error) {
	switch {
	case r.InProgress() && c.New != r.New:
		return r, errOtherRotation(r)
	case r.InProgress() && c.Leaked && !r.Leaked:
		return r, refuse("this rotation began without --leaked, so the old key gives access to the new one: " +
			"finish or --cancel it, and begin another with a new directory")
	case r.InProgress(), r.Phase == metadata.RotationFinished && c.New == r.New && !c.Leaked:
		return r, nil
	case r.HasLeaked(issuer) && !c.Leaked:
		return r, refuse("the current key has leaked, and would give access to the new one: add --leaked --from DIR")
	case c.New == issuer || slices.Contains(r.Retired, c.New):
		return r, refuse("the cluster has used the key %s before, and old disks have it: use a CA with a new key", Short(c.New))
	}
	for _, n := range reports {
		if n.Serves == "" && !n.Down {
			return r, errBehind(n)
		}
	}
	return metadata.Rotation{Number: r.Number + 1, Phase: metadata.RotationTrusting, Old: issuer, New: c.New,
		Leaked: c.Leaked, Retired: r.Retired, Missed: r.Missed}, nil
}

// checkStep returns an error if a rotation in progress cannot go on to the command's phase.
func checkStep(r metadata.Rotation, c Command, reports []Report) error {
	switch c.Phase {
	case metadata.RotationCancelled:
		hasSwitched := func(n Report) bool { return n.Serves == r.New }
		if r.Phase == metadata.RotationSwitched || slices.ContainsFunc(reports, hasSwitched) {
			return refuse("nodes already use the new CA: finish this rotation")
		}
		return nil
	case metadata.RotationFinished:
		if r.Phase != metadata.RotationSwitched {
			return refuse("the nodes still use the old CA: give clients the new ca.pem, and --switch first")
		}
	case metadata.RotationSwitched:
	default:
		return refuse("unknown phase %.40q", c.Phase)
	}
	for _, n := range reports {
		switch {
		case n.Reached(r):
		case !n.Down:
			return errBehind(n)
		case !slices.Contains(c.Without, n.Node):
			return refuse("node %d is down: start it, or add --without %[1]d; it then needs an invitation to come back", n.Node)
		}
	}
	return nil
}

func errBehind(n Report) error {
	return fmt.Errorf("node %d is not ready: %s", n.Node, cmp.Or(n.Error, "it has not completed the previous step"))
}
