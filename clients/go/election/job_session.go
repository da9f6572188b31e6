package election

import (
	"context"
	"errors"
	"net/http"
	"time"
)

const reclaimTimeout = 3 * time.Second // leaves time for another campaign before other processes take over

// A jobSession sends the requests for one job's lease and record. It holds at most one lease at a
// time, and renews it in the background.
type jobSession struct {
	*session
	lease      *Lease      // nil unless a campaign has been won
	leadership *leadership // nil unless the lease is being renewed
	expired    fields      // resigns an earlier lease, which the store may still have
	unanswered bool        // the last campaign of reclaim has failed
}

func noRetries() time.Duration { return 0 }

// isHeld is also true for a lease that is canceled, but has not expired.
func (s *jobSession) isHeld() bool { return s.leadership != nil && s.lease.Remaining() > 0 }

// acquire campaigns once. ctx cancels the lease, and stop cancels the requests. The caller must call
// giveUp afterward, whatever the result.
func (s *jobSession) acquire(ctx, stop context.Context) error {
	token, err := s.campaignOnce(stop)
	if token == 0 {
		return err
	}
	return s.hold(ctx, stop, token)
}

func (s *jobSession) hold(ctx, stop context.Context, token int64) (err error) {
	s.lease, s.expired = s.newLease(ctx, token), nil
	// A grant has no usable deadline, because it may have been delayed.
	if err = s.renew(stop, s.lease); err == nil && s.lease.IsValid() {
		s.leadership = beginLeadership(s.session, s.lease)
	}
	return err
}

// reclaim tries to replace a lease that has ended. It resigns the old lease only after a lost
// campaign, so that a resignation that keeps failing cannot delay the campaigns.
func (s *jobSession) reclaim() error {
	if s.isHeld() {
		return nil
	}
	if token := s.endLease(); token != 0 {
		s.expired, s.past, s.name = fields{"leader": s.name, "token": token}, token, ""
		s.beginCampaign()
	}
	if err := s.campaignAgain(); err != nil || s.expired == nil {
		return err
	}
	if err := s.release(s.expired); err != nil && !errors.Is(err, ErrLost) {
		return err
	}
	s.expired = nil
	return s.campaignAgain()
}

// campaignAgain also recovers a lease that a lost response has granted.
func (s *jobSession) campaignAgain() error {
	ctx := context.Background()
	token, err := s.tryCampaign(ctx, reclaimTimeout)
	mayHaveWon := s.unanswered
	if s.unanswered = err != nil; err == nil && token == 0 && mayHaveWon && s.opts.ExactName {
		s.withdraw() // an exclusive campaign takes that lease for another process's
		s.beginCampaign()
		return s.campaignAgain()
	}
	if token != 0 {
		if err = s.hold(ctx, ctx, token); s.isHeld() {
			s.opts.Logger.Info("lease taken back")
		}
	}
	return err
}

func (s *jobSession) giveUp(stop context.Context) {
	if token := s.endLease(); token != 0 {
		s.resign(stop, token, func() {})
		s.name = "" // the next lease gets a new one
	}
}

// endLease stops renewing, and returns the fencing token, or 0 without a lease.
func (s *jobSession) endLease() (token int64) {
	if s.leadership != nil {
		s.leadership.end()
	}
	if s.lease != nil {
		s.lease.revoke(ErrClosed)
		token = s.lease.token
	}
	s.lease, s.leadership = nil, nil
	return token
}

// readRecord needs no lease. It returns the zero record if there is none.
func (s *jobSession) readRecord(ctx context.Context, left func() time.Duration) (record, error) {
	c := s.client.checkpoint()
	r, err := c.callDuringOutage(ctx, http.MethodGet, nil, left)
	if err != nil && !errors.Is(err, ErrLost) {
		return record{}, err
	}
	s.client.current.Store(c.current.Load()) // so that a campaign starts at the agent that responded
	s.health.recordContact()
	return parseRecord(r.Value)
}

// writeRecord needs the lease, which may be canceled.
func (s *jobSession) writeRecord(r record, left func() time.Duration) error {
	return s.lease.putCheckpoint(context.Background(), r.format(), left)
}
