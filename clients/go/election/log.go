package election

import (
	"context"
	"log/slog"
)

// A guardedHandler drops a message whose handler panics. The application cannot recover on the
// library's goroutines, so the process would exit without stopping its work or resigning.
type guardedHandler struct{ slog.Handler }

func (h guardedHandler) Handle(ctx context.Context, r slog.Record) error {
	defer func() { _ = recover() }()
	return h.Handler.Handle(ctx, r)
}

func (h guardedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return guardedHandler{h.Handler.WithAttrs(attrs)}
}

func electionLogger(base *slog.Logger, kind, election string) *slog.Logger {
	return slog.New(guardedHandler{base.Handler()}).With("election", kind+"/"+election)
}
