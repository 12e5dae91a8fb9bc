package metadata

// The state of the backup, of links and of erasures is stored as documents: JSON in a config, which every version can replay
// and keep in its snapshots. The image keeps that text, with any fields that this version does not know, and also the decoded
// value.
//
// A reader must never take a document that cannot be decoded for one that is absent: a linked topic would open to producers,
// and erased records would return. So Codec treats it like any other malformed record. It neither writes nor accepts such a
// batch, and no image has such a document.

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/internal/base/must"
)

// documentKey is the config that holds a resource's document.
const documentKey = "state"

// Document returns the record that stores a value as the only config of a resource, or removes it if the value is nil.
func Document(kind ResourceType, name string, value any) Record {
	r := &ConfigRecord{Resource: Resource{kind, name}, Key: documentKey}
	if value != nil {
		text, _ := json.Marshal(value) // it has only plain fields
		r.Value = new(string(text))
	}
	return r
}

// decodeDocument returns a pointer to the document of a record. That is a typed nil if the record removes the document, and
// plain nil if the record is not about a document.
func decodeDocument(r *ConfigRecord) (any, error) {
	if r.Key != documentKey {
		return nil, nil
	}
	switch r.Resource {
	case Resource{ArchiveResource, ""}:
		return decodeAs[Archive](r.Value)
	case Resource{ArchiveResource, bucketEpochName}:
		return decodeAs[BucketEpoch](r.Value)
	case Resource{LedgerResource, ""}:
		return decodeAs[Ledger](r.Value)
	case Resource{TrashSettingsResource, ""}:
		return decodeAs[TrashSettings](r.Value)
	}
	switch r.Resource.Type {
	case LinkResource:
		return decodeAs[Link](r.Value)
	case LinkedTopicResource:
		return decodeAs[LinkedTopic](r.Value)
	case ErasureResource, ErasedResource:
		return decodeAs[Erasure](r.Value)
	case IntentResource:
		return decodeAs[Intent](r.Value)
	case KeyCheckResource:
		return decodeAs[KeyCheck](r.Value)
	case RotationResource:
		return decodeAs[Rotation](r.Value)
	case RemovalResource:
		return decodeAs[Removal](r.Value)
	case TrashResource:
		return decodeAs[TrashEntry](r.Value)
	case EarlierRetentionResource:
		return decodeAs[EarlierRetention](r.Value)
	}
	return nil, nil
}

func decodeAs[T any](text *string) (value *T, err error) {
	if text == nil {
		return nil, nil
	}
	err = json.Unmarshal([]byte(*text), &value)
	if err == nil && value == nil {
		err = errors.New("it is null")
	}
	return value, err
}

// checkDocuments returns an error unless all documents in some records can be decoded.
func checkDocuments(records []Record) error {
	for _, record := range records {
		r, isConfig := record.(*ConfigRecord)
		if !isConfig {
			continue
		}
		if _, err := decodeDocument(r); err != nil {
			return fmt.Errorf("%w: the state of resource %q of type %d: %v", ErrCorrupt, r.Resource.Name, r.Resource.Type, err)
		}
	}
	return nil
}

// setDocument updates the decoded state, if the record is about a document.
func (d *Delta) setDocument(r *ConfigRecord) {
	document, err := decodeDocument(r)
	must.Be(err == nil, "a document comes from neither Document nor Codec: %v", err)
	switch value := document.(type) {
	case *Archive:
		d.next.archive = orZero(value)
	case *BucketEpoch:
		d.next.bucketEpoch = orZero(value)
	case *Ledger:
		d.next.erasures.ledger = orZero(value)
	case *Link:
		d.next.links.setLink(r.Resource.Name, value)
	case *LinkedTopic:
		d.next.links.setTopic(r.Resource.Name, value)
	case *Erasure:
		d.next.erasures.set(r.Resource, value)
	case *KeyCheck:
		d.setKeyCheck(r.Resource.Name, value)
	case *Rotation:
		d.next.rotation = orZero(value)
	case *Removal:
		put(&d.next.removals, r.Resource.Name, orZero(value))
	case *TrashEntry:
		d.next.trash.setEntry(r.Resource.Name, value)
	case *EarlierRetention:
		d.next.trash.setEarlier(r.Resource.Name, value)
	case *TrashSettings:
		d.next.trash.settings = orZero(value)
	case *Intent:
		if value == nil {
			drop(&d.next.intents, r.Resource.Name)
		} else {
			put(&d.next.intents, r.Resource.Name, *value)
		}
	}
}

func orZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}
