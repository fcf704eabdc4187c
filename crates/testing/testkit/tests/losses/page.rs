//! The page on recovery, and its commands with the addresses and paths of a test.

use crate::common::node_certs;
use crate::common::operated::Operated;
use crate::common::script::CommandOutput;
use isotherm_testkit::Member;
use std::collections::VecDeque;
use std::ffi::OsString;
use std::path::Path;

pub fn text() -> String {
    let page = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap())
        .join("../../../docs/book/operating/recovery.md");
    std::fs::read_to_string(page).unwrap()
}

/// The lines of all code blocks, each after the heading of its section.
pub fn commands() -> Vec<(String, String)> {
    let text = text().replace("\\\n", "");
    let (mut commands, mut heading, mut is_code) = (Vec::new(), "", false);
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if is_code {
            let words: Vec<_> = line.split_whitespace().collect();
            assert_eq!(words.first(), Some(&"isotherm"), "{line}");
            commands.push((heading.to_owned(), words[1..].join(" ")));
        } else if line.starts_with('#') {
            heading = line.trim_start_matches(['#', ' ']);
        }
    }
    commands
}

/// The commands of a section that have not run yet. The test fails if it leaves any.
pub struct Section(VecDeque<String>);

impl Section {
    pub fn read(heading: &str) -> Self {
        Self(commands().into_iter().filter(|(of, _)| of == heading).map(|(_, line)| line).collect())
    }

    /// Replaces an example in all commands.
    pub fn fill(&mut self, example: &str, actual: &str) {
        for line in &mut self.0 {
            *line = line.replace(example, actual);
        }
    }

    /// The next command, with its question answered and its wait limited.
    pub fn take(&mut self) -> String {
        let mut line = self.0.pop_front().expect("the section has no further command");
        for example in ["10.0.0.", "/var/lib/isotherm", "/etc/isotherm", "/backups"] {
            assert!(!line.contains(example), "{line}: {example} does not belong to this test");
        }
        if line.starts_with("recover meta") || line.starts_with("recover apply") {
            line.push_str(" --yes");
        }
        if line.starts_with("recover") || line.contains("--wait") {
            line.push_str(" --timeout 90s");
        }
        line
    }

    /// The next command for the cluster of `operator`, on the machine of `member`.
    fn take_on(&mut self, operator: &Operated, member: Member) -> String {
        for process in operator.cluster.members() {
            let example = match process {
                Member::Meta(index) => format!("10.0.0.{}:7400", index + 1),
                Member::Node(index) => format!("10.0.0.{}:7410", index + 1),
            };
            self.fill(&example, &operator.cluster.process(process).spec().listen.to_string());
        }
        let certs = node_certs(&operator.cluster).map(|dir| format!(" --certs {}", dir.display()));
        self.fill(" --certs /etc/isotherm/certs", &certs.unwrap_or_default());
        self.fill(" plan.json", &format!(" {}", operator.path("plan.json").display()));
        if let Some(line) = self.0.front_mut() {
            *line =
                line.replace("/var/lib/isotherm/meta", operator.data_dir(member).to_str().unwrap());
        }
        self.take()
    }

    /// Runs the next command on the first machine. It has to succeed.
    #[track_caller]
    pub fn run(&mut self, operator: &Operated) -> CommandOutput {
        operator.ok(&self.take_on(operator, Member::Meta(0)))
    }

    /// Starts the next command as the process of `member`.
    pub fn launch(&mut self, operator: &mut Operated, member: Member) {
        let line = self.take_on(operator, member);
        operator.cluster.process_mut(member).spec_mut().args =
            line.split(' ').map(OsString::from).collect();
        operator.launch(&[member]);
    }
}

impl Drop for Section {
    fn drop(&mut self) {
        assert!(self.0.is_empty() || std::thread::panicking(), "not executed: {:?}", self.0);
    }
}
