// A test fixture that runs zk-agent as a child process, and a test that expires a session.
// zk-agent and zkctl must be in PATH.
//
//   c++ -std=c++17 test_server.cpp $(pkg-config --cflags --libs zkclient) && ./a.out
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>
#include <thread>
#include <zkclient.hpp>

void wait_until(const std::string &description, const std::function<bool()> &condition) {
  for (int attempt = 0; !condition(); ++attempt) {
    if (attempt == 6000) throw std::runtime_error("timed out waiting for " + description);
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

class TestServer {
 public:
  TestServer() {
    if (!mkdtemp(directory_.data())) throw std::runtime_error("cannot create " + directory_);
    // With port 0, the server picks a free port and logs it.
    const char *command =
        "exec zk-agent -DdataDir=\"$0/data\" -DclientPortAddress=127.0.0.1 -DclientPort=0"
        " -Dadmin.serverPort=0 2> \"$0/log\"";
    pid_ = fork();
    if (pid_ < 0) throw std::runtime_error("cannot fork");
    if (pid_ == 0) {
      prctl(PR_SET_PDEATHSIG, SIGKILL);  // The server stops even if the test crashes.
      execlp("sh", "sh", "-c", command, directory_.c_str(), nullptr);
      _exit(127);
    }
  }
  TestServer(const TestServer &) = delete;
  TestServer &operator=(const TestServer &) = delete;
  ~TestServer() {
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
    std::filesystem::remove_all(directory_);
  }

  std::string address() const { return logged_address("start: serving address="); }

  void expire(const zkc::Client &client) const {
    std::ostringstream command;
    command << "zkctl --servers " << address() << " sessions --admin "
            << logged_address("admin: listening url=http://") << " --end 0x" << std::hex
            << client.session().id;
    if (std::system(command.str().c_str()) != 0) throw std::runtime_error("zkctl failed");
  }

 private:
  std::string logged_address(const std::string &prefix) const {
    std::string line;
    wait_until("zk-agent to start", [&] {
      std::ifstream log(directory_ + "/log");
      while (std::getline(log, line).good()) {
        if (line.find(prefix) != std::string::npos) return true;
      }
      return false;
    });
    line.erase(0, line.find(prefix) + prefix.size());
    return line.substr(0, line.find_first_of(" /"));
  }

  std::string directory_ = std::filesystem::temp_directory_path() / "zk-test-XXXXXX";
  pid_t pid_;
};

int main() try {
  const TestServer server;
  zkc::Options options;
  options.servers = server.address();
  options.flags = ZKC_OPEN_RECREATE;
  zkc::Client client(options);
  zkc::Client observer(server.address());

  const zkc::Registration registration = client.registration("/services/web1");
  wait_until("the registration", [&] { return registration.state() == ZKC_REGISTERED; });
  const std::int64_t first_session = client.session().id;
  server.expire(client);
  wait_until("a registration in the new session", [&] {
    const auto stat = observer.exists("/services/web1");
    return stat && stat->ephemeral_owner != first_session;
  });
  std::cout << "done" << std::endl;
} catch (const std::exception &error) {
  std::cerr << "test_server: " << error.what() << std::endl;
  return 1;
}
