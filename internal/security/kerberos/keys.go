package kerberos

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Keys are a service's keys from a keytab, for all of its host names.
type Keys struct {
	File, Service string
	loaded        atomic.Pointer[keyring]
}

type keyring struct {
	keys    map[string][]types.EncryptionKey // by principal, in lower case
	failure error                            // of the last attempt to read them again
}

// maxFile limits a keytab or a ticket cache.
const maxFile = 4 << 20

func readFile(kind, name string, parse func([]byte) error) error {
	if info, err := os.Stat(name); err == nil && (!info.Mode().IsRegular() || info.Size() > maxFile) {
		return fmt.Errorf("%s is not a %s: it must be a file of at most %d MiB", name, kind, maxFile>>20)
	}
	data, err := os.ReadFile(name)
	if err != nil {
		return fmt.Errorf("read the %s: %w", kind, err)
	}
	if guarded(func() error { return parse(data) }) != nil {
		return fmt.Errorf("%s is not a %s, or is corrupt", name, kind)
	}
	return nil
}

// Load reads the file. After a failure, the earlier keys stay in use.
func (k *Keys) Load() error {
	table, ring := keytab.New(), &keyring{keys: map[string][]types.EncryptionKey{}}
	ring.failure = readFile("keytab", k.File, table.Unmarshal)
	for _, e := range table.Entries {
		principal := strings.ToLower(e.Principal.String())
		if strings.HasPrefix(principal, strings.ToLower(k.Service)+"/") && slices.Contains(aes, e.Key.KeyType) {
			ring.keys[principal] = append(ring.keys[principal], e.Key)
		}
	}
	if ring.failure == nil && len(ring.keys) == 0 {
		ring.failure = fmt.Errorf("the keytab %s has no AES key for %s/HOST", k.File, k.Service)
	}
	if earlier := k.loaded.Load(); earlier != nil && ring.failure != nil {
		ring.keys = earlier.keys
	}
	k.loaded.Store(ring)
	return ring.failure
}

// Failure returns the last result of Load.
func (k *Keys) Failure() error { return k.loaded.Load().failure }

// CheckHost returns an error unless clients that connect to a host name can log in.
func (k *Keys) CheckHost(host string) error {
	all, wanted := slices.Sorted(maps.Keys(k.loaded.Load().keys)), k.Service+"/"+host
	if slices.ContainsFunc(all, func(principal string) bool { return strings.HasPrefix(principal, strings.ToLower(wanted)+"@") }) {
		return nil
	}
	return fmt.Errorf("clients ask for tickets for %s, but the keytab %s has only %.500s", wanted, k.File, strings.Join(all, ", "))
}

// open decrypts a ticket. It tries all versions of the key, because Active Directory does not keep their numbers right.
func (k *Keys) open(t messages.Ticket) (content messages.EncTicketPart, _ error) {
	principal := t.SName.PrincipalNameString() + "@" + t.Realm
	keys := k.loaded.Load().keys[strings.ToLower(principal)]
	if keys == nil {
		return content, fmt.Errorf("the ticket is for %.200q, which is no principal of the service %s in the keytab", principal, k.Service)
	}
	if err := checkCipher(t.EncPart.EType); err != nil {
		return content, err
	}
	for _, key := range slices.Backward(keys) {
		if key.KeyType != t.EncPart.EType {
			continue
		}
		if plain, err := crypto.DecryptEncPart(t.EncPart, key, keyusage.KDC_REP_TICKET); err == nil && content.Unmarshal(plain) == nil {
			return content, nil
		}
	}
	return content, fmt.Errorf("the keytab lacks version %d of the key of %s, or the ticket is corrupt", t.EncPart.KVNO, principal)
}
