package kerberos

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/types"
)

// identity is what the files of a login say. It has either keys or cached tickets.
type identity struct {
	login  Login
	realms *realms
	name   types.PrincipalName
	realm  string
	keys   []*keytab.Keytab // with one key each, from the highest version down
	cached map[string]held  // by service
}

func (id *identity) String() string { return id.name.PrincipalNameString() + "@" + id.realm }

func (l Login) read() (id *identity, err error) {
	r, err := clientRealms(l.RealmsFile)
	if err != nil {
		return nil, err
	}
	name, realm, _ := strings.Cut(l.Principal, "@")
	id = &identity{login: l, realms: r, name: types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, name)}
	readSecrets := id.readKeytab
	if l.Keytab == "" {
		readSecrets = id.readCache
	}
	// The node's file and the machine's can each have a default realm. The login has a secret in one of them.
	var failure error
	for _, standard := range []string{r.standard, r.machineStandard} {
		id.realm = cmp.Or(realm, standard)
		if err = readSecrets(); err == nil {
			return id, nil
		}
		failure = cmp.Or(failure, err)
	}
	return nil, failure
}

func (id *identity) readKeytab() error {
	table := keytab.New()
	if err := readFile("keytab", id.login.Keytab, table.Unmarshal); err != nil {
		return err
	}
	for _, e := range slices.Backward(table.Entries) {
		if e.Principal.String() == id.String() && slices.Contains(aes, e.Key.KeyType) {
			single := keytab.New()
			single.Entries = append(single.Entries, e)
			id.keys = append(id.keys, single)
		}
	}
	if id.keys == nil {
		return fmt.Errorf("the keytab %s has no AES key for %s", id.login.Keytab, id)
	}
	slices.SortStableFunc(id.keys, func(a, b *keytab.Keytab) int {
		x, y := a.Entries[0], b.Entries[0]
		return cmp.Or(cmp.Compare(y.KVNO, x.KVNO), slices.Index(aes, x.Key.KeyType)-slices.Index(aes, y.Key.KeyType))
	})
	return nil
}

func (id *identity) readCache() error {
	const remedy = "set KRB5CCNAME=FILE:PATH, and run kinit"
	usual := strings.ReplaceAll(cmp.Or(id.realms.cache, "/tmp/krb5cc_%{uid}"), "%{uid}", strconv.Itoa(os.Getuid()))
	file := cmp.Or(id.login.TicketCache, strings.TrimPrefix(cmp.Or(os.Getenv("KRB5CCNAME"), usual), "FILE:"))
	cache := new(credentials.CCache)
	if err := readFile("ticket cache", file, cache.Unmarshal); err != nil {
		return fmt.Errorf("%w; only caches in files work: %s", err, remedy)
	}
	owner := cache.GetClientPrincipalName().PrincipalNameString() + "@" + cache.GetClientRealm()
	if id.login.Principal != "" && owner != id.String() {
		return fmt.Errorf("the ticket cache %s is that of %q, and not of %s", file, owner, id)
	}
	id.name, id.realm, id.cached = cache.GetClientPrincipalName(), cache.GetClientRealm(), map[string]held{}
	for _, c := range cache.GetEntries() {
		h := held{key: c.Key, name: id.name, realm: id.realm, end: c.EndTime}
		if time.Now().Before(h.end) && guarded(func() error { return h.ticket.Unmarshal(c.Ticket) }) == nil {
			id.cached[h.ticket.SName.PrincipalNameString()] = h
		}
	}
	if _, hasTGT := id.cached[granting+id.realm]; !hasTGT {
		return fmt.Errorf("the ticket cache %s has no valid ticket: run kinit", file)
	}
	return nil
}
