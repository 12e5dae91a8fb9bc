# aiokafka for Python.

AIOKAFKA=0.15.0

case_add aiokafka aiokafka $AIOKAFKA quick install_aiokafka aiokafka 120
case_add aiokafka-secure aiokafka $AIOKAFKA full install_aiokafka aiokafka_secure

install_aiokafka() { venv aiokafka-$AIOKAFKA "aiokafka[snappy,lz4,zstd]==$AIOKAFKA"; }
aiokafka() { "$CACHE/python/aiokafka-$AIOKAFKA/bin/python" "$COMPAT/aiokafka/scenario.py" "$BOOTSTRAP"; }
aiokafka_secure() { secure SaslAuthenticationFailed CERTIFICATE_VERIFY_FAILED TopicAuthorizationFailedError "$CACHE/python/aiokafka-$AIOKAFKA/bin/python" "$COMPAT/aiokafka/secure.py"; }
