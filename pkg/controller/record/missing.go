package record

import "github.com/tarn-csi/tarn/pkg/volume"

// MissingFiles names the files that the volume's restore has left out, or returns "".
func (r *Volume) MissingFiles() string {
	text, _ := r.Dataset.Own(volume.PropMissing)
	return text
}
