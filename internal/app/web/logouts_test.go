package web

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestListOfLogoutsStaysSmallAndRevivesNoSession(t *testing.T) {
	for _, users := range []int{1, 50, 3000} {
		var entries []string
		now := time.Now()
		logOut := func(user string, id sessionID) logouts {
			next := logout{userDigest(user), id, id, now.Add(logoutLifetime).Unix()}
			added, removed := logouts(strings.Join(entries, ",")).edit(next, now)
			entries = slices.DeleteFunc(append(entries, added...), func(e string) bool { return slices.Contains(removed, e) })
			return logouts(strings.Join(entries, ","))
		}
		const sessions = 1200
		first, list := newSessionID(), logouts("")
		for n := range sessions {
			if list = logOut(fmt.Sprint(n%users), first+sessionID(n)); len(list) > 24<<10 {
				t.Fatalf("%d users: the list has %d bytes", users, len(list))
			}
		}
		for n := range sessions {
			if !list.ends(fmt.Sprint(n%users), first+sessionID(n)) {
				t.Fatalf("%d users: session %d is valid again", users, n)
			}
		}
		if list.ends("0", first+sessions) || users == 1 && list.ends("another", first) {
			t.Errorf("%d users: an unrelated session has ended", users)
		}
		now = now.Add(logoutLifetime + time.Second)
		if logOut("0", first+sessions); len(entries) != 1 {
			t.Errorf("%d users: %d entries are left after the cookies have expired", users, len(entries))
		}
	}
}
