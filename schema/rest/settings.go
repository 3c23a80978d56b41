package rest

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/gregor-broker/gregor/schema/registry"
)

// scope is whose settings the path names: a subject's, those of a context as :.context:, or
// "" for everything.
func (r *request) scope() string { return r.subject() }

func (a *api) getConfig(ctx context.Context, r *request) (any, error) {
	return lookUp(ctx, r, func(s *registry.State) (*registry.Config, error) {
		if r.flag("defaultToGlobal") {
			return s.ConfigInScope(r.scope()), nil
		}
		if c := s.Config(r.scope()); c != nil {
			return c, nil
		}
		return nil, &registry.Error{Code: registry.LevelNotConfigured, Message: "Subject '" + shorten(r.scope()) + "' does not have subject-level compatibility configured"}
	})
}

func (a *api) putConfig(ctx context.Context, r *request) (any, error) {
	change, err := registry.ParseConfigChange(r.Body)
	if err != nil {
		return nil, err
	}
	made, err := r.run(ctx, func(s *registry.State) (any, []registry.Record, error) { return s.SetConfig(r.scope(), change) })
	if err != nil {
		return nil, err
	}
	// The answer has the names of a request.
	var fields map[string]json.RawMessage
	text, err := json.Marshal(made)
	if err == nil {
		err = json.Unmarshal(text, &fields)
	}
	if level, ok := fields["compatibilityLevel"]; ok {
		delete(fields, "compatibilityLevel")
		fields["compatibility"] = level
	}
	return fields, err
}

func (a *api) deleteConfig(ctx context.Context, r *request) (any, error) {
	old, err := r.run(ctx, func(s *registry.State) (any, []registry.Record, error) { return s.DeleteConfig(r.scope()) })
	if r.Again && goneAlready(err) {
		return struct{}{}, nil
	}
	return old, err
}

// modeBody is how a mode travels.
type modeBody struct {
	Mode registry.Mode `json:"mode,omitempty"`
}

func (a *api) getMode(ctx context.Context, r *request) (any, error) {
	return lookUp(ctx, r, func(s *registry.State) (modeBody, error) {
		if r.flag("defaultToGlobal") {
			return modeBody{s.ModeInScope(r.scope())}, nil
		}
		if m := s.Mode(r.scope()); m != "" {
			return modeBody{m}, nil
		}
		return modeBody{}, &registry.Error{Code: registry.ModeNotConfigured, Message: "Subject '" + shorten(r.scope()) + "' does not have subject-level mode configured"}
	})
}

func (a *api) putMode(ctx context.Context, r *request) (any, error) {
	var in modeBody
	if err := r.decode(&in); err != nil {
		return nil, err
	}
	if in.Mode == "" && r.clearsMode() {
		if _, err := a.deleteMode(ctx, r); !goneAlready(err) {
			return in, err
		}
		return in, nil
	}
	mode, err := registry.ParseMode(string(in.Mode))
	if err != nil {
		return nil, err
	}
	return r.runInBatches(ctx, func(s *registry.State) (any, []registry.Record, error) {
		records, err := s.SetMode(r.scope(), mode, r.flag("force"))
		return modeBody{mode}, records, err
	})
}

// clearsMode tells {} and {"mode":null} from a typing error, which must not end READONLY.
func (r *request) clearsMode() bool {
	var fields map[string]any
	if r.decode(&fields) != nil || fields["mode"] != nil {
		return false
	}
	delete(fields, "mode")
	return len(fields) == 0
}

func (a *api) deleteMode(ctx context.Context, r *request) (any, error) {
	old, err := r.run(ctx, func(s *registry.State) (any, []registry.Record, error) {
		old, records, err := s.DeleteMode(r.scope(), r.flag("recursive"))
		return modeBody{old}, records, err
	})
	if r.Again && goneAlready(err) {
		return modeBody{}, nil
	}
	return old, err
}

func goneAlready(err error) bool {
	var own *registry.Error
	return errors.As(err, &own) && own.Code == registry.SubjectNotFound
}
