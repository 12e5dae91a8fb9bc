package rotation

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"github.com/gregorhq/gregor/internal/security/pki"
)

// offer is a new authority that an operator has put among a node's secrets. It has no effect until the metadata names it.
type offer struct {
	Authority *pki.Authority `json:"authority"`
	// Leaked is repeated here, because the holder of a leaked key can change the metadata.
	Leaked bool `json:"leaked,omitempty"`
}

func offerFile(dir, fingerprint string) string {
	return filepath.Join(dir, "offer-"+url.PathEscape(Short(fingerprint)))
}

func (o offer) write(dir string) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return pki.WriteSecret(offerFile(dir, o.Authority.Fingerprint()), text)
}

func readOffer(dir, fingerprint string) (o offer, _ error) {
	file := offerFile(dir, fingerprint)
	text, err := os.ReadFile(file)
	if err != nil {
		return o, err
	}
	if json.Unmarshal(text, &o) != nil || o.Authority == nil || o.Authority.Fingerprint() != fingerprint {
		return o, fmt.Errorf("%s is corrupt: delete it, and repeat the command", file)
	}
	return o, nil
}

func removeOffer(dir, fingerprint string) error {
	if err := os.Remove(offerFile(dir, fingerprint)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
