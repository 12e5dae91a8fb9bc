package admin

import (
	"reflect"
	"testing"

	"github.com/gregorhq/gregor/internal/security/auth"
)

func TestRightStringRoundTrips(t *testing.T) {
	for text, r := range map[string]Right{
		"describe=orders":               {auth.Describe, auth.Topic, "orders"},
		"alter=cluster":                 {auth.Alter, auth.Cluster, auth.ClusterName},
		"alter=topic:cluster":           {auth.Alter, auth.Topic, "cluster"},
		"delete=topic:group:billing":    {auth.Delete, auth.Topic, "group:billing"},
		"delete=group:billing":          {auth.Delete, auth.Group, "billing"},
		"describe=transactional-id:a:b": {auth.Describe, auth.TransactionalID, "a:b"},
		"createtokens=user:alice":       {auth.CreateTokens, auth.User, "User:alice"},
	} {
		if got := r.String(); got != text {
			t.Errorf("%+v: got %s, want %s", r, got, text)
		}
		if got, err := ParseRight(text); err != nil || got != r {
			t.Errorf("%s: got %+v, %v, want %+v", text, got, err, r)
		}
	}
}

// Clients control the names in their requests. A suggested grant must omit names that would act as wildcards or be
// displayed misleadingly, so that an administrator is not tricked into granting more than intended.
func TestGrantOmitsDeceptiveNames(t *testing.T) {
	var needs []Need
	for _, name := range []string{"*", "a*", "a\nb", "a\u202eb", "good"} {
		needs = append(needs, Need{Name: name, right: Right{auth.Read, auth.Topic, name}})
	}
	if got, want := GrantFor(needs), (Grant{Consume: []string{"good"}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
