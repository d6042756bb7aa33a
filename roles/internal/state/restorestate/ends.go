package restorestate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// End is the end of a member's WAL. Stopped members cannot be queried, so each one writes it to etcd.
type End struct {
	Timeline int    `json:"timeline"`
	Position uint64 `json:"position"`

	Format release.Format `json:"format"`
}

// After reports whether e is later in the WAL than other.
func (e End) After(other End) bool {
	return cmp.Or(cmp.Compare(e.Timeline, other.Timeline), cmp.Compare(e.Position, other.Position)) > 0
}

func endsPrefix(v *runner.View) string { return "/pgrun/" + v.Cluster + "/restore-ends/" }

// Write stores e in etcd as this host's end of WAL.
func (e End) Write(ctx context.Context, h modules.Host, v *runner.View) error {
	return PutJSON(ctx, h, v, []byte(endsPrefix(v)+v.Host.Name), e)
}

// ReadEnds returns the stored ends of WAL by host name.
func ReadEnds(ctx context.Context, send api.Sender, v *runner.View) (map[string]End, error) {
	keys, err := api.Of(v, send).List(ctx, []byte(endsPrefix(v)))
	if err != nil {
		return nil, err
	}
	ends := map[string]End{}
	for _, kv := range keys {
		var e End
		if err := json.Unmarshal(kv.Value, &e); err != nil {
			return nil, fmt.Errorf("invalid value of key %s in etcd: %w", kv.Key, err)
		}
		ends[strings.TrimPrefix(string(kv.Key), endsPrefix(v))] = e
	}
	return ends, nil
}

// PutJSON stores a value in etcd as JSON.
func PutJSON[T any](ctx context.Context, h modules.Host, v *runner.View, key []byte, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	_, err = api.Of(v, h.Send).Put(ctx, key, text, 0)
	return err
}

// DeletePrefix deletes the keys in etcd that begin with prefix.
func DeletePrefix(ctx context.Context, h modules.Host, v *runner.View, prefix string) error {
	etcd := api.Of(v, h.Send)
	keys, err := etcd.List(ctx, []byte(prefix))
	if err != nil {
		return err
	}
	for _, kv := range keys {
		if err := etcd.Delete(ctx, kv.Key); err != nil {
			return err
		}
	}
	return nil
}
