package loss

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// link returns the state of a link, or nil if there is none with that name.
func (s Surveyor) link(ctx context.Context, name string) (*wire.LinkStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	links, err := s.Admin.Links.List(ctx)
	if at := slices.IndexFunc(links, func(l wire.LinkStatus) bool { return l.Name == name }); at >= 0 {
		return &links[at], nil
	}
	return nil, err
}

// Failover returns what opening a link's topics without their source loses.
func (s Surveyor) Failover(ctx context.Context, name string, topics []string) Report {
	r := Irreversible("link "+name, "what it has not copied", "an open topic is not copied again")
	l, err := s.link(ctx, name)
	switch {
	case err != nil:
		r[0].skip("its lag", admin.Reason(err))
	case l == nil:
		return nil
	default:
		for _, sentence := range diagnose.FailoverLosses(*l, topics, time.Now()) {
			r[0].detail("%s%s", strings.ToLower(sentence[:1]), strings.TrimSuffix(sentence[1:], "."))
		}
	}
	return r
}

// Discard returns what deleting a link's copies of some topics loses, or of all its topics that are not open.
func (s Surveyor) Discard(ctx context.Context, name string, topics []string) Report {
	const why = "the trash does not keep a link's discarded copies"
	l, err := s.link(ctx, name)
	if err != nil {
		r := Irreversible("link "+name, "its copies", why)
		r[0].skip("its topics", admin.Reason(err))
		return r
	} else if l == nil {
		return nil
	}
	var copies []string
	for _, t := range l.Topics {
		if t.State != wire.Unlinked && !t.State.Open() && (len(topics) == 0 || slices.Contains(topics, t.Topic)) {
			copies = append(copies, t.Topic)
		}
	}
	return s.deletion(ctx, copies, why)
}
