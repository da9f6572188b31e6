package election

import (
	"context"
	"net/http"
	"os"
	"time"
)

const reclaimTimeout = 3 * time.Second // leaves time for another campaign before other processes take over

// A jobSession sends the requests for one job's lease and record. It holds at most one lease at a
// time, and renews it in the background.
type jobSession struct {
	*session
	lease      *Lease      // nil unless a campaign has been won
	leadership *leadership // nil unless the lease is being renewed
	previous   *Lease      // has ended, but the store may still have it; nil while there is a lease
	unanswered bool        // the last campaign of reclaim has failed
}

func newJobSession(e *Election) jobSession {
	s := e.newSession()
	s.forJob = true
	return jobSession{session: s}
}

func noRetries() time.Duration { return 0 }

// isHeld is also true for a lease that is canceled, but has not expired.
func (s *jobSession) isHeld() bool { return s.leadership != nil && s.lease.Remaining() > 0 }

// acquire campaigns once. ctx cancels the lease, and stop cancels the requests. The caller must call
// giveUp afterward, whatever the result.
func (s *jobSession) acquire(ctx, stop context.Context, timeout time.Duration) error {
	token, err := s.campaignOnce(stop, 0)
	if token == 0 {
		return err
	}
	if s.client.isPrivate() {
		s.runFile = newRunFile(s.opts, timeout, "/dev/shm", os.TempDir())
	}
	return s.hold(ctx, stop, token, s.runFile)
}

// acquireBriefly is like acquire, for a change of the record that no run follows.
func (s *jobSession) acquireBriefly(stop context.Context, wait time.Duration) error {
	token, err := s.campaignOnce(stop, wait)
	if token == 0 {
		return err
	}
	return s.hold(context.Background(), stop, token, nil)
}

// hold gets a file only for the first lease of a run.
func (s *jobSession) hold(ctx, stop context.Context, token int64, file *runFile) (err error) {
	s.lease, s.previous = s.newLease(ctx, token), nil
	s.lease.runFile.Store(file) // before a renewal can revoke the lease
	// A grant has no usable deadline, because it may have been delayed.
	if err = s.renew(stop, s.lease, 0); err == nil && s.lease.IsValid() {
		s.leadership = beginLeadership(s.session, s.lease)
	}
	return err
}

// reclaim tries to replace a lease that has ended. It does not resign that lease, because a drain
// would take that for the end of the run. After a drain, other processes may start the job until the
// function has returned.
func (s *jobSession) reclaim(hasReturned bool) (err error) {
	if s.isHeld() {
		return nil
	}
	if old := s.endLease(); old != nil {
		s.previous, s.past, s.name = old, old.token, ""
		s.beginCampaign()
	}
	if hasReturned || !s.isDrained() {
		err = s.campaignAgain()
	}
	if err == nil && s.previous != nil {
		err = s.resume()
	}
	if s.isHeld() {
		s.opts.Logger.Info("lease taken back")
	}
	return err
}

func (s *jobSession) isDrained() bool {
	if s.previous != nil && s.drain != noDrain {
		election, err := s.client.withPath(s.client.infoPath()).call(context.Background(), http.MethodGet, nil, reclaimTimeout)
		if err == nil { // the next request reports an outage
			s.drain = s.drain.afterRead(election, s.previous.leader, s.previous.token)
		}
	}
	return s.drain == drainConfirmed
}

// resume continues under the previous lease, if the store still has it and no drain rejects it.
func (s *jobSession) resume() error {
	ctx, previous, campaignName := context.Background(), s.previous, s.name
	s.name = previous.leader
	err := s.hold(ctx, ctx, previous.token, nil)
	if err != nil {
		s.previous, s.name = s.endLease(), campaignName
	}
	if errorIs(err, ErrLost) {
		return nil
	}
	return err
}

// lastLease may have ended.
func (s *jobSession) lastLease() *Lease {
	if s.lease != nil {
		return s.lease
	}
	return s.previous
}

// campaignAgain also recovers a lease that a lost response has granted.
func (s *jobSession) campaignAgain() error {
	ctx := context.Background()
	token, err := s.tryCampaign(ctx, 0, reclaimTimeout)
	mayHaveWon := s.unanswered
	if s.unanswered = err != nil; err == nil && token == 0 && mayHaveWon && s.opts.ExactName {
		s.withdraw() // an exclusive campaign takes that lease for another process's
		s.beginCampaign()
		return s.campaignAgain()
	}
	if token != 0 {
		return s.hold(ctx, ctx, token, nil)
	}
	return err
}

func (s *jobSession) giveUp(stop context.Context) {
	last := s.lastLease()
	s.endLease()
	if s.runFile != nil {
		s.runFile.close()
		s.runFile = nil
	}
	if last != nil {
		s.previous, s.name = nil, last.leader
		s.resign(stop, last.token, func() {})
		s.name = "" // the next lease gets a new one
	}
}

// forgetEndedLease keeps giveUp from waiting for the store again, unless the lease is still held.
func (s *jobSession) forgetEndedLease() {
	if !s.isHeld() {
		s.endLease()
		s.previous = nil
	}
}

// endLease stops renewing, and returns the lease, if there is one.
func (s *jobSession) endLease() (ended *Lease) {
	if s.leadership != nil {
		s.leadership.end()
	}
	if s.lease != nil {
		s.lease.revoke(ErrClosed)
	}
	ended, s.lease, s.leadership = s.lease, nil, nil
	return ended
}

// readRecord needs no lease. It returns the zero record if there is none.
func (s *jobSession) readRecord(ctx context.Context, left func() time.Duration) (record, error) {
	c := s.client.checkpoint()
	r, err := c.callDuringOutage(ctx, http.MethodGet, nil, left)
	if err != nil && !errorIs(err, ErrLost) {
		return record{}, err
	}
	s.client.current.Store(c.current.Load()) // so that a campaign starts at the agent that responded
	s.health.recordContact()
	return parseRecord(r.Value)
}

// writeRecord uses the last lease, which a drain may have kept.
func (s *jobSession) writeRecord(r record, left func() time.Duration) error {
	return s.lastLease().putCheckpoint(context.Background(), r.format(), left)
}
