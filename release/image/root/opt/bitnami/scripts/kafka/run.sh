#!/bin/bash
/opt/bitnami/scripts/kafka/setup.sh
exec gregor start "$@"
