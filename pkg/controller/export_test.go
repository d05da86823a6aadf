package controller

import "context"

// WaitIdle waits for running operations. Unlike Drain, it does not cancel copies.
func (s *Service) WaitIdle(ctx context.Context) error { return s.pools.Wait(ctx) }
