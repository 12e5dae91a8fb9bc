"""Acts like a Kafka Connect UI: builds forms, creates connectors, and reads and changes their state."""
import os, sys, time

import requests
from kafka_connect import KafkaConnect

url, folder = sys.argv[1:]
connect = KafkaConnect(url)


def until(what, done):
    print("---", what, flush=True)
    deadline = time.time() + 60
    while not done():
        assert time.time() < deadline, connect.list_connectors(expand="status")
        time.sleep(0.1)


def states(name):
    status = connect.list_connectors(expand="status").get(name, {}).get("status")
    return status and [status["connector"]["state"]] + [task["state"] for task in status["tasks"]]


print("--- each connector's form")
assert connect.get_cluster_info()["kafka_cluster_id"]
for plugin in connect.list_connector_plugins():
    form = connect.validate_connector_config(plugin["class"], {"connector.class": plugin["class"]})
    assert form["error_count"] > 0, plugin
    for option in form["configs"]:
        definition = option["definition"]
        assert definition["name"] == option["value"]["name"] and definition["group"] in form["groups"] + [None], option
        assert definition["importance"] in ("HIGH", "MEDIUM", "LOW") and definition["display_name"], option
    assert requests.get(f"{url}/connector-plugins/{plugin['class']}/config").json(), plugin

print("--- a form with an invalid value")
source = {"name": "in", "connector.class": "FileStreamSource", "file": folder + "/in", "topic": "lines"}
form = connect.validate_connector_config("FileStreamSource", source | {"tasks.max": "many"})
assert [option["value"]["name"] for option in form["configs"] if option["value"]["errors"]] == ["tasks.max"], form
assert connect.validate_connector_config("FileStreamSource", source)["error_count"] == 0

with open(folder + "/in", "w") as file:
    file.write("hello\n")
os.mkdir(folder + "/directory")
connect.create_connector({"name": "in", "config": source})
connect.create_connector({"name": "out", "config": {"connector.class": "FileStreamSink", "file": folder + "/directory", "topics": "lines"}})
until("the overview shows a failed task", lambda: states("in") == ["RUNNING", "RUNNING"] and states("out") == ["RUNNING", "FAILED"])
assert "directory" in connect.get_connector_task_status("out", 0)["trace"]
overview = requests.get(url + "/connectors?expand=info&expand=status").json()
assert [(overview[name]["info"]["type"], overview[name]["status"]["name"]) for name in ("in", "out")] == [("source", "in"), ("sink", "out")], overview

connect.update_connector("out", connect.get_connector_config("out") | {"file": folder + "/out"})
until("a new configuration fixes the task", lambda: states("out") == ["RUNNING", "RUNNING"] and open(folder + "/out").read() == "hello\n")
until("the connector page shows its topics", lambda: connect.list_connector_topics("in")["in"]["topics"] == ["lines"])
assert [task["id"] for task in connect.list_connector_tasks("in")] == [{"connector": "in", "task": 0}]

connect.pause_all_connectors()
until("pause", lambda: states("in") == states("out") == ["PAUSED", "PAUSED"])
connect.resume_all_connectors()
until("resume", lambda: states("in") == states("out") == ["RUNNING", "RUNNING"])
connect.restart_connector("in", include_tasks=True)
connect.restart_connector_task("out", 0)
until("restart", lambda: states("in") == states("out") == ["RUNNING", "RUNNING"])
connect.stop_connector("in")
until("stop", lambda: states("in") == ["STOPPED"])
connect.delete_all_connectors()
until("delete", lambda: not connect.list_connectors())
