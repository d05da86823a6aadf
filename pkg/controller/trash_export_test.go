package controller

import "context"

// CheckHeadroom runs the check that Run repeats between reconciles.
func (s *Service) CheckHeadroom(ctx context.Context, pool string) error {
	p := s.pools.Find(pool)
	return s.lockTrash(p).Do(ctx, func(ctx context.Context) error { return s.restoreHeadroom(ctx, p) })
}
