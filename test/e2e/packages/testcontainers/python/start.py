"""Starts the image with the module for Python in each of its modes, and runs the probe on it."""

import os
import subprocess

from testcontainers.community.kafka import KafkaContainer, kafka_config


def probe(name: str, container: KafkaContainer) -> None:
    with container:
        subprocess.run([os.environ["PROBE"], name, container.get_bootstrap_server()], check=True)


probe("KafkaContainer", KafkaContainer(os.environ["IMAGE"]))
kafka_config.limit_broker_to_first_host = True
probe("KafkaContainer.with_kraft", KafkaContainer(os.environ["IMAGE"]).with_kraft())
