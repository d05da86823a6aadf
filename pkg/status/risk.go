package status

// Risk is a setting that can lose data, although everything works.
type Risk struct {
	Subject, Pool, Summary string
	// Cause ends with a noun that the words "of volume X" complete.
	Cause, Advice string
	// Volumes has the IDs of the endangered volumes. Without any, the setting is no problem.
	Volumes []string
}

func (h Host) examineRisks() (l Results) {
	for _, risk := range h.Risks {
		r := rule(risk.Subject, when(len(risk.Volumes) > 0, DataAtRisk, "pool "+risk.Pool+" has "+risk.Summary, "%s of %s", risk.Cause, nameVolumes(risk.Volumes, h.Reconcile)))
		if r.Reason != "" {
			r.Advice = risk.Advice
		}
		r.Key += " " + risk.Pool
		l = append(l, r)
	}
	return l
}
