package status

// WaitingClaim is a claim that a lost node keeps from other pods.
type WaitingClaim struct {
	// Claim is NAMESPACE/NAME.
	Claim, Node, Why, Remedy string
}

// ClaimSubject returns the subject of the problems of a claim, which is NAMESPACE/NAME.
func ClaimSubject(claim string) string { return "claim " + claim }

func examineWaiting(claims []WaitingClaim) (l Results) {
	for _, c := range claims {
		r := rule(ClaimSubject(c.Claim), when(true, ClaimOnLostNode, c.Claim+" waits on the lost node "+c.Node, "claim %s waits on the lost node %s, because %s", c.Claim, c.Node, c.Why))
		r.Key, r.Advice = r.Key+" "+c.Node, c.Remedy
		l = append(l, r)
	}
	return l
}
