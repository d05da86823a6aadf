package lio

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

// tree is the configfs of one call of an Exporter method.
type tree struct {
	configfs.Tree
	log logrus.FieldLogger
}

func (e *Exporter) tree(ctx context.Context) tree {
	return tree{configfs.NewTree(ctx, e.fs, e.log), e.log}
}
