package web

// Any node accepts a session's cookie, so a logout has to reach all nodes, and outlast their restarts. The nodes keep a list of
// the ended sessions in a cluster-wide config. The controller appends to a list atomically, so concurrent logouts lose nothing.
//
// Any user can log out as often as it likes, and the list must stay small. Dropping an entry would revive a session, so entries
// are merged instead. A merged entry also ends the sessions that began between those that it stands for.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	logoutsKey = "console.logouts"
	// maxLogouts keeps the config's value well below the 32 KiB of a string in Kafka's protocol.
	maxLogouts, maxLogoutsPerUser = 500, 16
	// logoutLifetime covers a cookie that a node with a fast clock has renewed just before the logout.
	logoutLifetime = sessionLifetime + time.Hour
	logoutTimeout  = 10 * time.Second
	allUsers       = "*"
)

// logout ends the sessions of a user whose ids are in a range.
type logout struct {
	user        string // the result of userDigest, or allUsers
	first, last sessionID
	until       int64 // when the cookies of these sessions have expired, in Unix seconds
}

// userDigest stands for a user in the list, because names can be long and can contain commas.
func userDigest(user string) string { return digest(user)[:8] }

func (l logout) String() string {
	return strings.Join([]string{l.user, l.first.String(), l.last.String(), strconv.FormatInt(l.until, 36)}, ":")
}

func parseLogout(text string) (l logout, ok bool) {
	fields := strings.Split(text, ":")
	if len(fields) != 4 {
		return l, false
	}
	until, _ := strconv.ParseInt(fields[3], 36, 64)
	return logout{fields[0], parseSessionID(fields[1]), parseSessionID(fields[2]), until}, true
}

// logouts is the value of logoutsKey.
type logouts string

// ends reports whether a session has ended.
func (list logouts) ends(user string, id sessionID) bool {
	own := userDigest(user)
	for text := range strings.SplitSeq(string(list), ",") {
		if !strings.HasPrefix(text, own) && !strings.HasPrefix(text, allUsers) {
			continue
		}
		if l, ok := parseLogout(text); ok && l.first <= id && id <= l.last {
			return true
		}
	}
	return false
}

// edit returns the entries to add for a logout, and those that are needless afterwards.
func (list logouts) edit(next logout, now time.Time) (added, removed []string) {
	var own, others []logout
	for _, text := range strings.FieldsFunc(string(list), func(r rune) bool { return r == ',' }) {
		switch l, ok := parseLogout(text); {
		case !ok || l.until < now.Unix():
			removed = append(removed, text)
		case l.user == next.user:
			own = append(own, l)
		default:
			others = append(others, l)
		}
	}
	added = []string{next.String()}
	merge := func(user string, all []logout) {
		merged := logout{user, all[0].first, all[0].last, all[0].until}
		for _, l := range all {
			merged.first, merged.last, merged.until = min(merged.first, l.first), max(merged.last, l.last), max(merged.until, l.until)
			removed = append(removed, l.String())
		}
		added = append(added, merged.String())
	}
	if len(own) >= maxLogoutsPerUser {
		merge(next.user, own)
	}
	if len(own)+len(others) >= maxLogouts {
		slices.SortFunc(others, func(a, b logout) int { return cmp.Compare(a.last, b.last) })
		merge(allUsers, others[:len(others)/4])
	}
	return added, slices.DeleteFunc(removed, func(text string) bool { return slices.Contains(added, text) })
}

func (a *httpAccess) logouts() logouts {
	value, _ := a.node.Image().Config(metadata.BrokerResource, "", logoutsKey)
	return logouts(value)
}

// endSession ends a session on all nodes. A client that disconnects does not cancel it.
func (a *httpAccess) endSession(ctx context.Context, s session) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), logoutTimeout)
	defer cancel()
	client, err := a.connect()
	if err != nil {
		return err
	}
	defer client.Close()
	brokers, now := admin.New(client, logoutTimeout), time.Now()
	added, removed := a.logouts().edit(logout{userDigest(s.User), s.id, s.id, now.Add(logoutLifetime).Unix()}, now)
	if err := brokers.EditList(ctx, admin.AllBrokers, logoutsKey, added, true); err != nil {
		return fmt.Errorf("record the logout: %w", err)
	}
	if len(removed) > 0 {
		_ = brokers.EditList(ctx, admin.AllBrokers, logoutsKey, removed, false) // the next logout tries again
	}
	return nil
}
